"""The VM switch's entry point: `python -m lab.vmswitch`."""

import sys

from lab.net.vmswitch.io.command import main

if __name__ == "__main__":
    sys.exit(main())

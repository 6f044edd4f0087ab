"""The relay's entry point: `python -m lab.relay`."""

import sys

from lab.net.relay.io.command import main

if __name__ == "__main__":
    sys.exit(main())

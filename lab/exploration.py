"""The entry point of the search through orderings of events: `python -m lab.exploration`."""

import sys

from lab.verify.selftest.exploration.command import main

if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted before completion")

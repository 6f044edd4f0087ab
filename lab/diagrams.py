"""The entry point that draws the state machines: `python -m lab.diagrams`."""

from lab.manual.diagrams import main

if __name__ == "__main__":
    main()

"""The entry point that describes every command: `python -m lab.command_reference`."""

from lab.manual.command_reference import main

if __name__ == "__main__":
    main()

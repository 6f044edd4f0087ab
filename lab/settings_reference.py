"""The entry point that writes the page of VM settings: `python -m lab.settings_reference`."""

from lab.manual.settings_reference import main

if __name__ == "__main__":
    main()

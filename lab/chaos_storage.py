"""The entry point of `make chaos-storage`: `python -m lab.chaos_storage`."""

import typer

from lab.commands.verify.chaos_storage import main

if __name__ == "__main__":
    typer.run(main)

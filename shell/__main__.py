"""`python -m shell`: an alias of `python -m cli`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("cli", run_name="__main__")

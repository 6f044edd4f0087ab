"""Keeps `python -m protocol.linux_image.io.cache` working. The code is in `linux_image/`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("linux_image.io.cache", run_name="__main__")

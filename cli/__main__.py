"""`python -m cli`: the commands that need nothing but the API of a cluster, wherever it is."""

from cli.app import build
from cli.errors import ShellError
from cli.io.runner import LiveRunner, main

if __name__ == "__main__":
    main(build, LiveRunner(), (ShellError,))

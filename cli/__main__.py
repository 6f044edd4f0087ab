"""`python -m cli`: the commands that need only a cluster's API, local or remote."""

from cli.app import build
from cli.io.runner import LiveRunner, main

if __name__ == "__main__":
    main(build, LiveRunner())

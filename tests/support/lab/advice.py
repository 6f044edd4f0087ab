"""Finds the commands in the advice of `hvlab up`."""

import re
import shlex


def advised_commands(text):
    """Return the words of each command that is to run before the next `up`."""
    lines = re.findall(r", or run (.*) and then ", text)
    return [shlex.split(command) for line in lines for command in line.split(" && ")]

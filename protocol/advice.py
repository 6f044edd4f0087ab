"""The commands that messages advise, in a form that can be pasted into a POSIX shell."""

import shlex


def advise(words: str, argument: object) -> str:
    """Return the command line `hvlab WORDS ARGUMENT`, with the argument quoted as needed.

    `words` may end in an option that takes the argument as its value.
    """
    line = ["hvlab", *words.split()]
    text = str(argument)
    if text.startswith("-") and not line[-1].startswith("-"):
        line.append("--")  # or a VM of this name would be taken for an option
    return shlex.join([*line, text])


def describe_dead_node(node: str) -> str:
    """Say why the cluster service of a node whose agent is gone does not start."""
    return (
        f"Node {node} is down, and its agent is not connected: restart the agent or repair its "
        f"network. In a lab, run {advise('fault restart', node)}"
    )

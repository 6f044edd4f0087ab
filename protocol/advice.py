"""The commands that messages advise, in a form that can be pasted into a POSIX shell."""

import shlex


def advise(words: str, *arguments: object, **options: object) -> str:
    """Return the command line `hvlab WORDS ARGUMENTS OPTIONS`, with values quoted as needed.

    `words` may end in an option that takes the first argument as its value. An option that is True
    is a flag. For a value that only the user can choose, pass a placeholder such as NEW_PATH.
    """
    line = ["hvlab", *words.split()]
    values = [str(argument) for argument in arguments]
    named: list[str] = []
    for name, value in options.items():
        named.append(f"--{name.replace('_', '-')}")
        if value is not True:
            named.append(str(value))
    if any(value.startswith("-") for value in values) and not line[-1].startswith("-"):
        # Without the --, a VM of this name would be taken for an option.
        return shlex.join([*line, *named, "--", *values])
    return shlex.join([*line, *values, *named])


def describe_dead_node(node: str) -> str:
    """Say why the cluster service of a node whose agent is gone does not start."""
    return (
        f"Node {node} is down, and its agent is not connected: restart the agent or repair its "
        f"network. In a lab, run {advise('fault restart', node)}"
    )

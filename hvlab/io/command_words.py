"""Splits a command line that no shell will run."""

import re
import shlex

_LITERAL = re.compile(r"""\\.|'[^']*'|"(?P<expanded>(?:\\.|[^"\\])*)\"""", re.DOTALL)
"""An escaped character, or quoted text. A shell still expands what is in double quotes."""

_EXPANSION = r"`|\$[({A-Za-z_]"
_SHELL_SYNTAX = re.compile(rf"[|&;<>]|{_EXPANSION}")


def split_command(line: str) -> list[str]:
    """Return the words. Raises ValueError if a shell would have read more into the line."""
    in_quotes = " ".join(match["expanded"] or "" for match in _LITERAL.finditer(line))
    syntax = _SHELL_SYNTAX.search(_LITERAL.sub(" ", line))
    syntax = syntax or re.search(_EXPANSION, re.sub(r"\\.", "", in_quotes))
    if syntax:
        raise ValueError(
            f"the command {line!r} has the shell's syntax {syntax[0][0]!r}, but no shell runs it: "
            f"pass {['sh', '-c', line]!r}, or put that character in single quotes"
        )
    return shlex.split(line)

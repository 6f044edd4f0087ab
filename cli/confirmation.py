"""Confirmation of irreversible operations, by a prompt or by a flag.

There is no prompt without a terminal or with --json, so scripts must pass the flag.
"""

from cli.errors import BadWords
from cli.session import Call, CommandRunner

OATH = "no other node runs"


def confirm(runner: CommandRunner, call: Call, yes: bool, what: str, name: str) -> None:
    """Raise UsageError unless --yes was given or the user types `name`."""
    if yes:
        return
    answer = runner.typed(call, f"{what} Type {name} to continue:")
    if answer is None:
        raise BadWords(f"{what} Pass --yes to confirm")
    if answer != name:
        raise BadWords(f"nothing was done: expected {name!r}, got {answer!r}")


HALVES = (
    "If two parts of a cluster run at once, they will destroy each other's data. Check that "
    "every other node is off, then confirm by typing:"
)
DISK_OATH = "those nodes are off"
WRITERS = (
    "A node that still writes to this disk will destroy data. Check that every node to be fenced "
    "is off, then confirm by typing:"
)


def swear(
    runner: CommandRunner, call: Call, oath: str | None, words: str = OATH, warning: str = HALVES
) -> None:
    """Raise UsageError unless the user confirms with `phrase`, by --confirm or at a prompt.

    Case, extra spaces and a final full stop are ignored.
    """
    if oath is None:
        oath = runner.typed(call, f"{warning} {words}\n>")
        if oath is None:
            raise BadWords(
                f'forcing requires confirmation: pass --confirm "{words}" if that is true'
            )
    if " ".join(oath.lower().split()).rstrip(".") != words:
        raise BadWords(f'nothing was done: expected the confirmation "{words}", got {oath!r}')

"""Confirmation of irreversible operations, by a prompt or by a flag.

There is no prompt without a terminal or with --json, so scripts must pass the flag.
"""

from collections.abc import Callable

from cli.command import Prompter
from cli.errors import DeletionNotConfirmed, UsageError

QUORUM_PHRASE = "no other node runs"


def confirm(prompter: Prompter, yes: bool, consequence: str, name: str) -> None:
    """Raise UsageError unless --yes was given or the user types `name`."""
    if yes:
        return
    answer = prompter.prompt(f"{consequence} Type {name} to continue:")
    if answer is None:
        raise UsageError(f"{consequence} Pass --yes to confirm")
    if answer != name:
        raise UsageError(f"nothing was done: expected {name!r}, got {answer!r}")


def confirm_deletion(prompt: Callable[[str], str | None], data: str, how_to_keep: str) -> None:
    """Raise DeletionNotConfirmed unless the user agrees to lose `data`. No answer means no.

    This is the rule for every command that deletes data which the user has not named.
    """
    answer = prompt(f"This deletes {data}. Continue? [y/N]")
    if (answer or "").lower() not in ("y", "yes"):
        raise DeletionNotConfirmed(
            f"nothing was done, because this would delete {data}: "
            f"pass --yes to delete it, or {how_to_keep}"
        )


SPLIT_BRAIN_WARNING = (
    "If two parts of a cluster run at once, they will destroy each other's data. Check that "
    "every other node is off, then confirm by typing:"
)
DISK_PHRASE = "those nodes are off"
UNFENCED_WARNING = (
    "A node that still writes to this disk will destroy data. Check that every node to be fenced "
    "is off, then confirm by typing:"
)


def confirm_phrase(
    prompter: Prompter,
    given: str | None,
    phrase: str = QUORUM_PHRASE,
    warning: str = SPLIT_BRAIN_WARNING,
) -> None:
    """Raise UsageError unless the user confirms with `phrase`, by --confirm or at a prompt.

    Case, extra spaces and a final full stop are ignored.
    """
    if given is None:
        given = prompter.prompt(f"{warning} {phrase}\n>")
        if given is None:
            raise UsageError(
                f'forcing requires confirmation: pass --confirm "{phrase}" if that is true'
            )
    if " ".join(given.lower().split()).rstrip(".") != phrase:
        raise UsageError(f'nothing was done: expected the confirmation "{phrase}", got {given!r}')

"""Makes several changes for one click. The API has no transaction for several requests."""

from collections.abc import Iterable
from dataclasses import dataclass

from cli.errors import CliError
from console.model.scripts.lines import Request
from console.server import preview
from console.server.api import Api


@dataclass(frozen=True, slots=True)
class Change:
    """`work` sends at most one request, and `action` says what it does, such as "add node3".

    `needs_previous` means that the cluster would refuse it until the previous change is made.
    """

    action: str
    work: preview.Work
    needs_previous: bool = False


async def in_turn(api: Api, changes: Iterable[Change]) -> None:
    """Make the changes, but none before all are checked. Raises CliError.

    If one fails all the same, the error has a note on what was and was not done.
    """
    if preview.is_recording():
        await preview.record_each(change.work for change in changes)
    pending: list[Change] = []
    for change in changes:
        steps = await preview.record(change.work)
        requests = [step for step in steps if isinstance(step, Request)]
        if not requests:
            continue
        # The first change needs no dry run: if it is refused, nothing has changed.
        if pending and not change.needs_previous:
            await api.dry_run(requests[0])
        pending.append(change)
    for index, change in enumerate(pending):
        try:
            await change.work()
        except CliError as error:
            if index > 0 or (len(pending) > 1 and not error.definite):
                error.add_note(_describe_progress(pending, index, error))
            raise


def _describe_progress(changes: list[Change], failed_index: int, error: CliError) -> str:
    actions = [change.action for change in changes]
    unsent_index = failed_index if error.definite else failed_index + 1
    outcomes = {
        "Done": actions[:failed_index],
        "Possibly done": actions[failed_index:unsent_index],
        "Not done": actions[unsent_index:],
    }
    return " ".join(f"{outcome}: {'; '.join(each)}." for outcome, each in outcomes.items() if each)

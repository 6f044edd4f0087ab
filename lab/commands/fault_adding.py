"""How `hvlab fault add` and its aliases inject a fault that outlasts the command."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypedDict, cast

import typer

from cli.io.runner import run
from lab.commands.labs import HVLAB, as_in_lab, print_json
from lab.process.home import LabRecord

if TYPE_CHECKING:
    from lab.faults.armed import ArmedFault

HEALED = "the fault was healed"
HOLDER_TIMEOUT_S = 120.0


class Added(TypedDict):
    """What the commands print about a new fault. A holder sends it when it is ready."""

    id: int
    target: str
    pids: list[int]
    closed: int
    rules: list[str]


def spelt_as_in_lab(record: LabRecord, options: Mapping[str, Any]) -> dict[str, Any]:
    return {
        option: as_in_lab(record, value) if option in ("network", "node", "peer") else value
        for option, value in options.items()
    }


def choose_fault(
    record: LabRecord, name: str, target: str, options: Mapping[str, Any], seed: int | None = None
) -> "ArmedFault":
    """Return the fault that a command line describes. Nothing is applied yet."""
    from lab.faults.armed import ArmedFault  # deferred: slow to import
    from lab.faults.options import parse_options, parse_trigger

    options = spelt_as_in_lab(record, options)
    return ArmedFault(
        record,
        name,
        as_in_lab(record, target),
        parse_trigger(options),
        parameters=parse_options(options),
        options=options,
        seed=seed,
    )


def add_fault(
    record: LabRecord,
    chosen: "ArmedFault",
    target: str,
    options: Mapping[str, Any],
    *,
    verifies: bool = True,
) -> Added:
    """Inject the fault, or leave it to a background process if it has to be held or timed."""
    from lab.faults.listing import option_words  # deferred: slow to import
    from lab.faults.options import parse_lifetime

    if parse_lifetime(options) is None and not chosen.needs_holder:
        run(chosen.inject(verifies=verifies))
        return summarize(chosen)
    run(chosen.check())
    return run(_start_holder(record, [chosen.name, target, *option_words(options)]))


def summarize(chosen: "ArmedFault") -> Added:
    from lab.faults.network import LinkFault  # deferred: slow to import
    from lab.faults.programs import ProcessFault
    from lab.faults.storage import CutSan
    from lab.net.fabric.cuts import describe_cut

    added = Added(id=chosen.id, target=",".join(chosen.victims), pids=[], closed=0, rules=[])
    for fault in chosen.faults:
        match fault:
            case ProcessFault():
                added["pids"] += [process.pid for process in fault.processes]
            case CutSan():
                added["closed"] += fault.closed
            case LinkFault():
                added["rules"] += map(describe_cut, fault.rules)
    return added


def print_result(record: LabRecord, data: Mapping[str, Any], text: str, as_json: bool) -> None:
    """Print the text or the data. For a new fault, add whether it still has to hit something."""
    from lab.faults.active import ActiveFaults  # deferred: slow to import

    if not as_json:
        typer.echo(text)
        return
    data = {**data, "lab": record.name}
    if "id" in data:
        data["awaits_hit"] = data["id"] in ActiveFaults(record).stored().missed
    print_json(data)


async def wait_for_recovery(record: LabRecord, done: str) -> None:
    """Wait until the cluster has settled, unless a fault is left. `done` begins the error."""
    from lab.faults.recovery import until_recovered  # deferred: slow to import

    await until_recovered(record, done, lambda warning: typer.echo(warning, err=True))


async def _start_holder(record: LabRecord, words: Sequence[str]) -> Added:
    """Run `hvlab fault arm` in the background until its fault ends."""
    from lab.process.spawn import kill, spawn, wait_until_ready  # deferred: slow to import

    argv = [*HVLAB, "fault", "arm", *words, "--no-wait", "--name", record.name]
    holder = spawn("the fault's process", argv, record.log_path("faults"))
    try:
        return cast(Added, await wait_until_ready(holder, HOLDER_TIMEOUT_S))
    except BaseException:
        await kill([holder.process])
        raise

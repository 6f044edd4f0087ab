"""The cmdlets that change the cluster: what each asks of the API, and when that is done."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from cli.paths import path
from cli.powershell.binding import Parameter
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.kinds import GROUP, NODE, RESOURCE, VOLUME, Kind, row_of
from cli.powershell.looking import CLUSTER
from cli.powershell.values import Failure, Names, Record, items, text
from cli.session import Data, Session
from cli.waiting import GroupFailed, get_during_outage, is_moved

WAIT = Parameter("Wait", "number")
TO_NODE = Parameter("Node", position=2, names="node")


@dataclass(frozen=True, slots=True, kw_only=True)
class Deed:
    """A POST to `verb` of each thing that is named or comes through the pipeline. It is `done` once
    that holds of its row before, its row now, and the answer.
    """

    name: str
    summary: str
    kind: Kind
    verb: str
    done: Callable[[Data, Data, Data], bool]
    body: Callable[[Names], Data | None] = lambda given: None
    parameters: tuple[Parameter, ...] = ()
    examples: tuple[str, ...] = ()

    async def run(self, call: Call, received: list[Any]) -> None:
        session = call.session

        async def do(name: str) -> None:
            before = await row_of(session.api, self.kind, name)
            where = path(self.kind.where, before["name"])
            answer = await session.api.post(f"{where}/{self.verb}", self.body(call.given))
            row = await awaited(
                session,
                where,
                lambda now: self.done(before, now, answer),
                call.get("Wait"),
            )
            await call.out(self.kind.record(session.api, row))

        await call.each(await named(call, self.kind, received), do)

    def cmdlet(self) -> Cmdlet:
        name = Parameter("Name", "texts", 1, names=self.kind.noun)
        parameters = (name, *self.parameters, WAIT, CLUSTER)
        return Cmdlet(self.name, self.summary, self.run, parameters, examples=self.examples)


async def named(call: Call, kind: Kind, received: list[Any]) -> list[str]:
    """The things that the cmdlet is about: those from the pipeline, else those of -Name."""
    for item in received:
        if isinstance(item, str) or (isinstance(item, Record) and item.kind == kind.name):
            return [text(item)]
        if not isinstance(item, Record) or item.kind != "Cluster":
            raise Failure(f"{text(item)!r} from the pipeline is no {kind.noun}")
    names = items(call.get("Name"))
    if not names:
        raise Failure(f"-Name is missing: say which {kind.noun}")
    return names


async def awaited(
    session: Session, where: str, done: Callable[[Data], bool], wait_s: int | None
) -> Data:
    """The row there once it is so, or as it is after `wait_s`; Failure where that never will be."""
    since = heard_at = session.now()
    said = ""
    while True:
        row: Data | None = await get_during_outage(session, where, heard_at)
        if row is None:  # another coordinator may be on its way
            await session.sleep()
            continue
        heard_at = session.now()
        if done(row) or (wait_s is not None and heard_at >= since + wait_s):
            return row
        reason = row.get("reason")
        if row.get("state") == "Failed":
            raise Failure(f"{row['name']} is Failed: {reason or 'see hvlab events'}")
        if reason and reason != said and "name" in row and not session.options.as_json:
            said = reason
            session.stderr.print(f"{row['name']}: {reason}", markup=False, highlight=False)
        await session.sleep()


def to_node(given: Names) -> Data:
    return {"to": given["Node"]} if given.get("Node") else {}


def is_in(*states: str) -> Callable[[Data, Data, Data], bool]:
    return lambda before, now, answer: now["state"] in states


def has_moved(before: Data, now: Data, answer: Data) -> bool:
    try:
        return is_moved(before, now, answer["node"])
    except GroupFailed as error:
        raise Failure(str(error)) from None


DEEDS = (
    Deed(
        name="Start-ClusterGroup",
        summary="Brings groups online.",
        kind=GROUP,
        verb="start",
        done=is_in("Online"),
        examples=("Start-ClusterGroup sql01",),
    ),
    Deed(
        name="Stop-ClusterGroup",
        summary="Takes groups offline, by their OfflineAction with or without their memory.",
        kind=GROUP,
        verb="stop",
        done=is_in("Offline"),
        examples=("Stop-ClusterGroup sql01 -Wait 0",),
    ),
    Deed(
        name="Move-ClusterGroup",
        summary="Takes groups offline here and online elsewhere: quick migration.",
        kind=GROUP,
        verb="move",
        done=has_moved,
        body=to_node,
        parameters=(TO_NODE,),
        examples=("Move-ClusterGroup sql01 -Node node2",),
    ),
    Deed(
        name="Test-ClusterResourceFailure",
        summary="Lets resources fail once, and their rules apply.",
        kind=RESOURCE,
        verb="fail",
        done=lambda before, now, answer: True,
        examples=('Test-ClusterResourceFailure "Virtual Machine sql01"',),
    ),
    Deed(
        name="Suspend-ClusterNode",
        summary="Lets nodes accept no more groups; with -Drain theirs move away.",
        kind=NODE,
        verb="pause",
        done=lambda before, now, answer: bool(now["paused"] and not now["draining"]),
        body=lambda given: {"drain": bool(given.get("Drain"))},
        parameters=(Parameter("Drain", "switch"),),
        examples=("Suspend-ClusterNode node1 -Drain",),
    ),
    Deed(
        name="Resume-ClusterNode",
        summary="Lets paused nodes accept groups again.",
        kind=NODE,
        verb="resume",
        done=lambda before, now, answer: not now["paused"],
        examples=("Resume-ClusterNode node1",),
    ),
    Deed(
        name="Stop-ClusterNode",
        summary="Stops the cluster service of nodes, whose groups go elsewhere first.",
        kind=NODE,
        verb="stop",
        done=is_in("Down"),
        examples=("Stop-ClusterNode node1",),
    ),
    Deed(
        name="Move-ClusterSharedVolume",
        summary="Lets another node own shared volumes; guests go on.",
        kind=VOLUME,
        verb="move",
        done=lambda before, now, answer: now["moving_to"] is None and now["state"] != "offline",
        body=to_node,
        parameters=(TO_NODE,),
        examples=('Move-ClusterSharedVolume "Cluster Disk 1" -Node node2',),
    ),
)

"""The cmdlets that write files for who looks for faults: a validation's report, and cluster.log."""

import datetime
from contextlib import suppress
from typing import Any

from cli.commands.events import ALL, read_log
from cli.errors import CliError
from cli.paths import path
from cli.powershell.binding import Parameter
from cli.powershell.changing import awaited
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.looking import CLUSTER
from cli.powershell.operators import like
from cli.powershell.values import Failure, Names, Record, text
from cli.session import Data
from protocol.naming import escape_controls

LEVELS = {"info": "INFO ", "warning": "WARN ", "error": "ERR  ", "critical": "ERR  "}
TOLD = {"Warning": "some warnings", "Failed": "failures", "Canceled": "that it was canceled"}
FILE_COLUMNS = ("Mode", "LastWriteTime", "Length", "Name")


def write(call: Call, name: str, content: str) -> Record:
    """A file beside the session, as the field shows one."""
    try:
        call.runner.outside.write(name, content, False)
    except OSError as exc:
        raise Failure(f"{name} cannot be written: {exc.strerror}", cause=exc) from exc
    fields = {
        **{"Mode": "-a---", "LastWriteTime": _local(call.session.wall_time())},
        **{"Length": len(content.encode()), "Name": name.rpartition("/")[2], "FullName": name},
    }
    return Record("FileInfo", Names(fields), FILE_COLUMNS)


def _local(at: float) -> str:
    local = datetime.datetime.fromtimestamp(at, datetime.UTC).astimezone()
    return f"{local:%m/%d/%Y %I:%M %p}"


async def validate(call: Call, received: list[Any]) -> None:
    """What is wrong is told at once; the answer is the file of the report."""
    api, tell = call.session.api, call.runner.outside.tell
    if call.get("List"):
        for row in await api.get("/validation-tests"):
            fields = {"Category": row["category"], "DisplayName": row["name"]}
            fields["Description"] = row["description"]
            await call.out(Record("ClusterTestInfo", Names(fields), tuple(fields)))
        return
    body = {
        "nodes": call.get("Node") or [text(one) for one in received if _is_node(one)],
        **{"include": call.get("Include") or [], "ignore": call.get("Ignore") or []},
        "report": call.get("ReportName") or "",
    }
    row = await _validated(call, body)
    for test in row["tests"]:
        if test["result"] in TOLD:
            said = f"{test['category']} - {test['name']}: The test reported {TOLD[test['result']]}."
            tell(f"WARNING: {said}")
    report = await api.get(f"/validations/{row['validation']}/report")
    made = write(call, f"{report['report'].replace('/', '-')}.htm", report["html"])
    tell(f"Test Result:\n{row['result']}\n{row['sentence']}\nTest report file: {text(made)}")
    await call.out(made)


async def _validated(call: Call, body: Data) -> Data:
    """The validation once it is over; whoever stops waiting for it cancels it."""
    session, is_over = call.session, False
    begun = await session.api.post("/validations", body)
    where = path("validations", str(begun["validation"]))
    try:
        row = await awaited(session, where, lambda now: now["state"] != "Running", None)
        is_over = True
        return row
    finally:
        if not is_over:
            with suppress(CliError):
                await session.api.post(f"{where}/cancel")


def _is_node(item: Any) -> bool:
    return isinstance(item, str) or (isinstance(item, Record) and item.kind == "ClusterNode")


async def get_log(call: Call, received: list[Any]) -> None:
    """One file for each node: what the log says of it, and what is about no node at all."""
    session, span = call.session, call.get("TimeSpan")
    since = float("-inf") if span is None else session.wall_time() - 60 * span
    wanted = call.get("Node") or [text(one) for one in received if _is_node(one)] or ["*"]
    nodes = [row["name"] for row in await session.api.get("/nodes")]
    events = [event async for event in read_log(session, 0, ALL) if event["at"] >= since]

    async def make(name: str) -> None:
        found = [node for node in nodes if like(node, name)]
        if not found:
            raise Failure(f"there is no node {name!r} in the cluster")
        for node in found:
            lines = [_line(event) for event in events if event["node"] in (None, node)]
            folder = (call.get("Destination") or ".").rstrip("/") or "/"
            await call.out(write(call, f"{folder}/{node}_cluster.log", "".join(lines)))

    await call.each(wanted, make)


def _line(event: Data) -> str:
    """In the field's shape: process and thread, time in UTC, level, part. Events have no process:
    their term and index stand there, by which lines can be found again.
    """
    at = datetime.datetime.fromtimestamp(event["at"], datetime.UTC)
    part = "RCM" if event["group"] else "NODE" if event["node"] else "CORE"
    who = f"{event['term']:08x}.{event['index']:08x}"
    moment = f"{at:%Y/%m/%d-%H:%M:%S}.{at.microsecond // 1000:03}"
    message = escape_controls(event["text"])  # 0.1.0 stored it unescaped
    return f"{who}::{moment} {LEVELS[event['level']]} [{part}] {event['id']}: {message}\n"


CMDLETS = (
    Cmdlet(
        "Test-Cluster",
        "Tests whether nodes are fit for a cluster, and writes a report.",
        validate,
        (
            Parameter("Node", "texts", 1, names="node"),
            *(Parameter("Include", "texts"), Parameter("Ignore", "texts")),
            *(Parameter("List", "switch"), Parameter("ReportName"), CLUSTER),
        ),
        gathers=True,
        examples=("Test-Cluster -Node node1,node2", "Test-Cluster -Include Network,Inventory"),
    ),
    Cmdlet(
        "Get-ClusterLog",
        "Writes the log of each node into a file.",
        get_log,
        (
            Parameter("Node", "texts", 1, names="node"),
            *(
                Parameter("Destination"),
                Parameter("TimeSpan", "number", aliases=("span",)),
                CLUSTER,
            ),
        ),
        gathers=True,
        examples=("Get-ClusterLog -Destination . -TimeSpan 5",),
    ),
)

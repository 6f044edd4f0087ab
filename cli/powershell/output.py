"""The cmdlets that turn objects into text, and say where it goes."""

import json
from typing import Any

from cli.powershell.binding import Parameter
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.formatting import WIDTH, laid_out, listed, properties, table
from cli.powershell.objects import PROPERTY, picked
from cli.powershell.values import Failure, Names, Record, Shown, plain, text


async def rows_of(call: Call, received: list[Any]) -> list[Names]:
    """The wanted properties of each object; without a wish those that its kind shows."""
    wanted = call.get("Property")
    if wanted:
        return [(await picked(call, wanted, item)).fields for item in received]
    return [properties(item) for item in received]


async def as_table(call: Call, received: list[Any]) -> None:
    rows = await rows_of(call, received)
    names = list(dict.fromkeys(name for row in rows for name in row))
    if not call.get("Property") and received and isinstance(received[0], Record):
        names = list(received[0].columns) or names
    if rows:
        await call.out(Shown(table([(name, [row.get(name) for row in rows]) for name in names])))


async def as_list(call: Call, received: list[Any]) -> None:
    if received:
        await call.out(Shown(listed(await rows_of(call, received))))


async def out_string(call: Call, received: list[Any]) -> None:
    shown = laid_out(received, max(call.get("Width", WIDTH), 1))
    for part in shown.splitlines() if call.get("Stream") else [shown]:
        await call.out(part)


async def out_file(call: Call, received: list[Any]) -> None:
    file = call.get("FilePath")
    try:
        call.runner.outside.write(file, laid_out(received), bool(call.get("Append")))
    except OSError as exc:
        raise Failure(f"{file} cannot be written: {exc.strerror}", cause=exc) from exc


async def nowhere(call: Call, received: list[Any]) -> None:
    pass


async def as_json(call: Call, received: list[Any]) -> None:
    given = call.get("InputObject", received[0] if len(received) == 1 else received)
    indent = None if call.get("Compress") else 2
    depth = min(max(call.get("Depth", 2), 0), 20)
    await call.out(
        json.dumps(
            plain(given, depth + isinstance(given, list) + 1), indent=indent, ensure_ascii=False
        )
    )


async def write_output(call: Call, received: list[Any]) -> None:
    for item in call.get("InputObject") or received:
        await call.out(item)


async def write_host(call: Call, received: list[Any]) -> None:
    call.runner.outside.tell(text(call.get("Object") or received))


async def write_error(call: Call, received: list[Any]) -> None:
    raise Failure(call.get("Message"))


async def sleep(call: Call, received: list[Any]) -> None:
    seconds = call.get("Seconds", 0) + call.get("Milliseconds", 0) / 1000
    if seconds < 0:
        raise Failure("time does not run backwards")
    await call.runner.outside.pause(seconds)


CMDLETS = (
    Cmdlet(
        "Format-Table",
        "Shows objects as a table.",
        as_table,
        (PROPERTY, Parameter("AutoSize", "switch"), Parameter("Wrap", "switch")),
        ("ft",),
        gathers=True,
        examples=("Get-ClusterGroup | ft Name, State",),
    ),
    Cmdlet(
        "Format-List",
        "Shows all properties of objects, or some, one in a line.",
        as_list,
        (PROPERTY,),
        ("fl",),
        gathers=True,
        examples=("Get-Cluster | fl *",),
    ),
    Cmdlet(
        "Out-String",
        "Makes one text of what would be shown.",
        out_string,
        (Parameter("Width", "number"), Parameter("Stream", "switch")),
        gathers=True,
        examples=("$shown = Get-ClusterNode | Out-String",),
    ),
    Cmdlet(
        "Out-File",
        "Writes what would be shown to a file.",
        out_file,
        (Parameter("FilePath", position=1, required=True), Parameter("Append", "switch")),
        gathers=True,
        examples=("Get-ClusterNode | Out-File nodes.txt",),
    ),
    Cmdlet("Out-Null", "Drops what comes.", nowhere, gathers=True, examples=("1 | Out-Null",)),
    Cmdlet(
        "ConvertTo-Json",
        "Makes JSON of objects.",
        as_json,
        (
            Parameter("InputObject", "any", 1),
            Parameter("Depth", "number"),
            Parameter("Compress", "switch"),
        ),
        gathers=True,
        examples=("Get-ClusterNode | ConvertTo-Json",),
    ),
    Cmdlet(
        "Write-Output",
        "Puts values into the pipeline.",
        write_output,
        (Parameter("InputObject", "anys", 1),),
        ("echo", "write"),
        examples=('"a", "b" | Write-Output',),
    ),
    Cmdlet(
        "Write-Host",
        "Says something to the person, whatever becomes of the output.",
        write_host,
        (Parameter("Object", "any", 1), Parameter("ForegroundColor")),
        examples=('Write-Host "moving"',),
    ),
    Cmdlet(
        "Write-Error",
        "Makes an error record.",
        write_error,
        (Parameter("Message", position=1, required=True),),
        examples=('Write-Error "no node is left"',),
    ),
    Cmdlet(
        "Start-Sleep",
        "Waits.",
        sleep,
        (Parameter("Seconds", "number", 1), Parameter("Milliseconds", "number")),
        ("sleep",),
        examples=("Start-Sleep -Seconds 2",),
    ),
)

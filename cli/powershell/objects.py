"""The cmdlets that choose, sort, group and count the objects of a pipeline."""

from functools import cmp_to_key
from itertools import groupby
from typing import Any

from cli.powershell.binding import Parameter
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.operators import MATCHING, ORDER, binary, compared, like, number
from cli.powershell.tree import Block
from cli.powershell.values import Failure, Names, Record, is_true, items, text
from cli.powershell.worth import member

PROPERTY = Parameter("Property", "anys", 1)
COMPARISONS = (*ORDER, *sorted(MATCHING), "contains", "in")


async def each(call: Call, received: list[Any]) -> None:
    does = call.get("Process")
    for item in received:
        if isinstance(does, Block):
            await call.runner.block(does, call.out, item)
        else:
            for one in items(member(item, text(does))):
                await call.out(one)


async def where(call: Call, received: list[Any]) -> None:
    test = call.get("FilterScript")
    chosen = next((word for word in COMPARISONS if word in call.given), None)
    for item in received:
        if isinstance(test, Block):
            fits = is_true(await call.runner.worth(test, item))
        elif chosen:
            fits = is_true(binary(f"-{chosen}", member(item, text(test)), call.get(chosen)))
        else:
            fits = is_true(member(item, text(test)))
        if fits:
            await call.out(item)


async def property_of(call: Call, wanted: Any, item: Any) -> Any:
    """What a name, a block or a table with Expression makes of an object."""
    if isinstance(wanted, Names):
        wanted = wanted.get("Expression", wanted.get("e"))
    if isinstance(wanted, Block):
        return await call.runner.worth(wanted, item)
    return member(item, text(wanted))


def names_of(wanted: list[Any], item: Any) -> list[tuple[str, Any]]:
    """The properties that are asked for, each with what it is called; `*` stands for all."""
    named: list[tuple[str, Any]] = []
    own = item.fields if isinstance(item, Record) else item if isinstance(item, Names) else Names()
    for one in wanted:
        if isinstance(one, Names):
            label = next((one[key] for key in ("Name", "n", "Label", "l") if key in one), None)
            named.append((text(label or one.get("Expression", one.get("e"))), one))
        elif isinstance(one, str) and "*" in one:
            named += [(name, name) for name in own if like(text(name), one)]
        else:
            named.append((text(own.spelled(one)), one))
    return named


async def picked(call: Call, wanted: list[Any], item: Any) -> Record:
    """An object of only these properties."""
    fields = [(name, await property_of(call, one, item)) for name, one in names_of(wanted, item)]
    return Record("", Names(fields))


async def select(call: Call, received: list[Any]) -> None:
    first, last, skip = call.get("First"), call.get("Last"), call.get("Skip", 0)
    chosen = received[max(skip, 0) :]
    if first is not None or last is not None:
        ends = chosen[len(chosen) - last :] if last else []
        chosen = chosen[: max(first or 0, 0)] + ends
    seen = set()
    for item in chosen:
        made = item
        if expand := call.get("ExpandProperty"):
            for one in items(member(item, expand)):
                await call.out(one)
            continue
        if wanted := call.get("Property"):
            made = await picked(call, wanted, item)
        shown = text(made.fields if isinstance(made, Record) else made).casefold()
        if not call.get("Unique") or shown not in seen:
            seen.add(shown)
            await call.out(made)


def order(left: list[Any], right: list[Any]) -> int:
    """Nothing comes first, numbers are no texts, and capitals do not count."""
    for one, other in zip(left, right, strict=True):
        if one is None or other is None:
            ahead = (other is None) - (one is None)
        else:
            ahead = compared("gt", one, other, False) - compared("lt", one, other, False)
        if ahead:
            return ahead
    return 0


async def sort(call: Call, received: list[Any]) -> None:
    wanted = call.get("Property") or []
    keyed = [
        ([await property_of(call, one, item) for one in wanted] if wanted else [item], item)
        for item in received
    ]
    place = cmp_to_key(order)
    keyed.sort(key=lambda pair: place(pair[0]), reverse=bool(call.get("Descending")))
    shown: list[list[Any]] = []
    for key, item in keyed:
        if not call.get("Unique") or not shown or order(shown[-1], key):
            shown.append(key)
            await call.out(item)


async def group(call: Call, received: list[Any]) -> None:
    wanted = call.get("Property") or []
    keyed = []
    for item in received:
        values = [await property_of(call, one, item) for one in wanted] or [item]
        keyed.append((", ".join(map(text, values)), item))
    keyed.sort(key=lambda pair: pair[0].casefold())
    for _, pairs in groupby(keyed, lambda pair: pair[0].casefold()):
        members = list(pairs)
        fields = {
            "Count": len(members),
            "Name": members[0][0],
            "Group": [item for _, item in members],
        }
        await call.out(Record("GroupInfo", Names(fields), ("Count", "Name", "Group")))


async def measure(call: Call, received: list[Any]) -> None:
    name = call.get("Property")
    fields: dict[str, Any] = {"Count": len(received)}
    sums = {"Average", "Sum", "Maximum", "Minimum"} & set(call.given)
    if sums:
        numbers = [number(member(item, name) if name else item) for item in received]
        if None in numbers:
            raise Failure("only numbers can be measured so")
        known = [one for one in numbers if one is not None]
        worth = {
            "Average": sum(known) / len(known) if known else None,
            **{"Sum": sum(known), "Maximum": max(known, default=None)},
            "Minimum": min(known, default=None),
        }
        fields |= {key: value for key, value in worth.items() if key in sums}
    await call.out(Record("MeasureInfo", Names(fields)))


CMDLETS = (
    Cmdlet(
        "ForEach-Object",
        "Runs a block for each object, or takes one property of each.",
        each,
        (Parameter("Process", "any", 1, required=True),),
        ("%", "foreach"),
        examples=("Get-ClusterNode | % { $_.Name }",),
    ),
    Cmdlet(
        "Where-Object",
        "Lets through the objects for which a block is true.",
        where,
        (
            Parameter("FilterScript", "any", 1, ("Property",), required=True),
            *(Parameter(word, "any") for word in COMPARISONS),
        ),
        ("?", "where"),
        examples=('Get-ClusterGroup | ? { $_.State -eq "Online" }',),
    ),
    Cmdlet(
        "Select-Object",
        "Takes some of the objects, or some of their properties.",
        select,
        (
            PROPERTY,
            Parameter("First", "number"),
            Parameter("Last", "number"),
            Parameter("Skip", "number"),
            Parameter("ExpandProperty"),
            Parameter("Unique", "switch"),
        ),
        ("select",),
        gathers=True,
        examples=("Get-ClusterGroup | select Name, OwnerNode -First 3",),
    ),
    Cmdlet(
        "Sort-Object",
        "Sorts objects by their properties.",
        sort,
        (PROPERTY, Parameter("Descending", "switch"), Parameter("Unique", "switch")),
        ("sort",),
        gathers=True,
        examples=("Get-ClusterGroup | sort OwnerNode, Name",),
    ),
    Cmdlet(
        "Group-Object",
        "Puts objects together that have the same properties, and counts them.",
        group,
        (PROPERTY,),
        ("group",),
        gathers=True,
        examples=("Get-ClusterGroup | group OwnerNode",),
    ),
    Cmdlet(
        "Measure-Object",
        "Counts objects, or sums up one of their properties.",
        measure,
        (
            Parameter("Property", position=1),
            *(Parameter(name, "switch") for name in ("Sum", "Average", "Maximum", "Minimum")),
        ),
        ("measure",),
        gathers=True,
        examples=("(Get-ClusterNode | measure).Count",),
    ),
)

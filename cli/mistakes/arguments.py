"""Corrects the words after a command's name: misspelled options, and values in the wrong place."""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from cli.mistakes.calls import Call, Item, letters, placeholders, read_items

OPTION_SYNONYMS = {
    "node": "--to",
    "target": "--to",
    "targetnode": "--to",
    "destination": "--to",
    "destinationhost": "--to",
    "computername": "--node",
    "lab": "--name",
    "memorystartupbytes": "--memory",
    "ram": "--memory",
    "switchname": "--switch",
    "force": "--yes",
    "y": "--yes",
}
"""Names that cmdlets and other tools use, and the option if the command has it."""

FILTERS = ("--node", "--vm", "--group", "--volume")
"""The options that an extra argument may be meant for, if nothing is known about it."""

SPACED_PLACEHOLDERS = {"DISK", "RESOURCE"}
"""Windows gives these objects names with spaces."""


def other_arguments(call: Call, labs: Collection[str]) -> Iterator[Call]:
    """Yield `call` with its words as they may have been meant. They may still not parse."""
    items = _join_units(read_items(call))
    if "--api" in call.options:
        for item in [item for item in items if letters(item.option) == "cluster" and item.value]:
            call = replace(call, global_options=("--cluster", str(item.value)))
            items.remove(item)
    items = [_with_synonym(call, item) for item in _name_arguments(call, items, labs)]

    unknown = [item.typed for item in items if item.option and item.option not in call.options]
    passes_on = any(each.metavar and "--" in each.metavar for each in call.arguments)
    if unknown and passes_on and not call.passed_on:  # `vm ssh web01 uname -a`
        values = [item.value for item in items if not item.option]
        if len(values) > 1:
            at = call.words.index(values[1])
            yield call.with_words(*call.words[:at], "--", *call.words[at:])
    for placed in _place_extra_arguments(call, items, labs):
        yield call.with_words(*(word for item in placed for word in item.words), *call.passed_on)


def _join_units(items: Sequence[Item]) -> list[Item]:
    """Join `512 MB` into one value."""
    joined: list[Item] = []
    for item in items:
        is_unit = not item.option and re.fullmatch("[kmgt]i?b(/s)?|m?s|min", str(item.value), re.I)
        if is_unit and joined and re.fullmatch("[0-9.]+", joined[-1].value or ""):
            joined[-1] = replace(joined[-1], value=f"{joined[-1].value}{item.value}")
        else:
            joined.append(item)
    return joined


def _with_synonym(call: Call, item: Item) -> Item:
    synonym = OPTION_SYNONYMS.get(letters(item.option), "")
    is_unknown = item.option not in call.options
    return replace(item, option=synonym) if is_unknown and synonym in call.options else item


def _name_arguments(call: Call, items: Sequence[Item], labs: Collection[str]) -> list[Item]:
    """Turn options into the arguments that they name, as in `drain --node node1`.

    `--name` is the lab's name, but `vm start --name web01` means the VM's.
    """
    slots = [{*map(letters, placeholders(argument))} for argument in call.arguments]
    given = [item for item in items if not item.option]
    named = [
        item
        for item in items
        if item.option and item.value is not None
        if item.option not in call.options or (item.option == "--name" and item.value not in labs)
    ]
    filled: dict[int, Item] = {}
    for is_exact in (True, False):
        for item in named:
            key = letters(item.option)
            key = key.removesuffix("name") or key
            free = [at for at in range(len(slots)) if at not in filled]
            fitting = [at for at in free if key in slots[at]]
            if not is_exact and key in ("name", "vm", "computer"):
                fitting = free
            if fitting and len(free) > len(given) and item not in filled.values():
                filled[fitting[0]] = item
    if not filled:
        return list(items)
    for at, item in sorted(filled.items()):
        given.insert(at, Item(value=item.value))
    return [*given, *(item for item in items if item.option and item not in filled.values())]


def _place_extra_arguments(
    call: Call, items: Sequence[Item], labs: Collection[str]
) -> Iterator[list[Item]]:
    given = [at for at, item in enumerate(items) if not item.option]
    extra = given[len(call.arguments) :]
    if not extra or any(argument.nargs < 0 for argument in call.arguments):
        yield list(items)
    elif len(call.arguments) == 1 and SPACED_PLACEHOLDERS & {*placeholders(call.arguments[0])}:
        name = " ".join(str(items[at].value) for at in given)
        yield [Item(value=name), *(item for item in items if item.option)]
    else:
        at = extra[0]
        for option in _options_for(call, items, str(items[at].value), labs):
            yield from _place_extra_arguments(call, [*items[:at], option, *items[at + 1 :]], labs)


def _options_for(
    call: Call, items: Sequence[Item], value: str, labs: Collection[str]
) -> list[Item]:
    """Return the options that an extra argument may stand for."""
    used = {item.option for item in items}
    unused = {name: option for name, option in call.options.items() if name not in used}
    if (flag := unused.get(f"--{value.lower()}")) is not None and flag.is_flag:
        return [Item(f"--{value.lower()}")]
    likely = [
        *(["--name"] if value in labs else []),
        *(name for name, option in unused.items() if option.required),
        "--to",
    ]
    if names := [name for name in likely if name in unused]:
        return [Item(names[0], value)]
    if call.arguments:  # in `vm start a b`, b is a second VM
        return []
    may_be_lab = not labs or "--api" not in unused  # without --api, the command is about a lab
    possible = [*FILTERS, *(["--name"] if may_be_lab else [])]
    return [Item(name, value) for name in possible if name in unused]

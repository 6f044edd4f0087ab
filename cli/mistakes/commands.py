"""Finds the commands that a wrong name may stand for."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from cli.mistakes.calls import Call, Command, find_call, placeholders

LAB_SYNONYMS = {
    "start": "up",
    "stop": "down --keep",
    "shutdown": "down --keep",
    "destroy": "down",
    "labs": "list",
    "ls": "list",
    "info": "status",
    "show": "status",
    "powershell": "shell",
    "pwsh": "shell",
    "run": "rehearse",
    "test": "rehearse",
    "gui": "console",
}
"""Words for top-level commands."""

SYNONYMS = {
    "add": ("create", "join"),
    "new": ("create",),
    "delete": ("remove", "evict"),
    "remove": ("delete", "evict"),
    "del": ("delete", "remove"),
    "rm": ("delete", "remove"),
    "get": ("show", "list"),
    "info": ("show",),
    "status": ("show", "list"),
    "show": ("list",),
    "list": ("show",),
    "ls": ("list",),
    "move": ("migrate",),
    "failover": ("move",),
    "online": ("start",),
    "offline": ("stop",),
    "suspend": ("pause",),
    "shutdown": ("shut-down", "power off"),
    "reboot": ("power restart",),
    "restart": ("power restart",),
    "restore": ("apply",),
    "revert": ("apply",),
    "snapshot": ("checkpoint",),
    "role": ("group",),
    "volume": ("csv",),
}
"""Words that Windows and other tools use, and hvlab's. They are tried in every group."""

SUBJECTS = {"vm": {"VM", "GROUP"}, "group": {"VM", "GROUP"}, "node": {"NODE"}}
"""What the first argument of another command must be, to be suggested for one of these groups."""

GENERAL_GROUPS = ("cluster", "fault")
"""Groups under which one might look for any top-level command."""

VM_COMMANDS = ("vm", "migrate", "estimate", "why")
"""The top-level commands whose placeholder NAME stands for a VM."""


def other_commands(root: Command, call: Call, labs: Collection[str]) -> Iterator[list[Call]]:
    """Yield the commands that `call` may have meant, in sets from the likeliest to the least."""

    def find(*args: str) -> Call:
        return replace(find_call(root, args), global_options=call.global_options)

    def follow(*args: str) -> Iterator[list[Call]]:
        other = find(*args)
        yield from other_commands(root, other, labs) if other.is_group else [[other]]

    if not call.words:
        return
    word, *rest = call.words
    word = word.lower()
    if not call.is_group:
        if len(call.path) == 1:  # `list vms`, `resume vm web01`
            yield [find(group, *call.path, *rest) for group in _group_names(root, word)]
    elif word in call.command.commands:  # `VM List`
        yield from follow(*call.path, word, *rest)
    elif call.path:  # `vm remove web01`, `vm migrate web01`
        yield [find(*call.path, *name.split(), *rest) for name in SYNONYMS.get(word, ())]
        others = [find(*name, *rest) for name in _paths_named(root, word)]
        others = [find(*each.path, "create", *rest) if each.is_group else each for each in others]
        yield [other for other in others if _has_same_subject(call, other)]
    elif word in ("lab", "hvlab"):
        yield from follow(*rest)
    else:
        for group in _group_names(root, word):  # `vms`, `snapshot list web01`
            yield from follow(group, *(rest or ["list"]))
        for group in _group_names(root, rest[0].lower()) if rest else ():  # `start vm web01`
            yield from follow(group, word, *rest[1:])
        of_lab = [find(*LAB_SYNONYMS[word].split(), *rest)] if word in LAB_SYNONYMS else []
        of_lab = [find("up", "sample") if each.args == ["up"] else each for each in of_lab]
        if rest and rest[0] in labs:
            yield of_lab
        paths = _paths_named(root, word)
        if word not in ("move", "restart"):  # their synonyms are what an administrator means
            paths.sort(key=lambda path: path[-1] != word)
        yield [*of_lab, *(find(*path, *rest) for path in paths)]


def _paths_named(root: Command, word: str) -> list[list[str]]:
    """Return the commands, at the top and in all groups, that are called `word` or a synonym."""
    groups = [[], *([name] for name in _groups(root))]
    names = [*(synonym.split() for synonym in SYNONYMS.get(word, ())), [word]]
    return [
        [*group, *name]
        for name in names
        for group in groups
        if name[0] in find_call(root, group).command.commands
    ]


def _groups(root: Command) -> list[str]:
    """Return the groups of commands, in the order of the help."""
    return [name for name in root.list_commands(None) if hasattr(root.commands[name], "commands")]


def _group_names(root: Command, word: str) -> list[str]:
    """Return the groups that `word` names, perhaps in the plural or by a synonym."""
    singulars = (word, word.removesuffix("s"), word.removesuffix("es"))
    names = {name for each in singulars for name in (each, *SYNONYMS.get(each, ()))}
    return [group for group in _groups(root) if group in names]


def _has_same_subject(call: Call, other: Call) -> bool:
    """`vm restart web01` must not lead to `power restart`, which is for nodes."""
    if call.path[0] in GENERAL_GROUPS:
        return len(other.path) == 1
    subjects = [placeholders(argument) for argument in other.arguments]
    kinds = set(next((names for names in subjects if names[0].isupper()), ()))  # not on|off
    if "NAME" in kinds and other.path[0] in VM_COMMANDS:
        kinds.add("VM")
    return bool(kinds & SUBJECTS.get(call.path[0], set()))

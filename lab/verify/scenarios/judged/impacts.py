"""The impact of each operator command."""

from collections.abc import Sequence
from dataclasses import fields, replace

from lab.faults.impact import (
    FAILS_OPERATIONS,
    LOSES_ANY,
    LOSES_NODE,
    LOSES_SAN_PATHS,
    PAUSES_NODE,
    PAUSES_VM,
    SLOWS,
    STOPS_VM,
    USES_VM,
    Impact,
    Spare,
)
from lab.verify.scenarios.live_commands import RECOVER

STOPS_VOLUME = replace(LOSES_SAN_PATHS, fails_disks=True, takes=Spare.NONE)

COMMAND_IMPACTS = {
    **dict.fromkeys(("vm save", "vm pause", "checkpoint create", "group move"), PAUSES_VM),
    **dict.fromkeys(("vm stop", "vm shut-down", "vm delete", "checkpoint apply"), STOPS_VM),
    **dict.fromkeys(("vm discard-state", "group stop"), STOPS_VM),
    **dict.fromkeys(
        ("drain", "resume", "node", "network", "power", "job cancel"), FAILS_OPERATIONS
    ),
    **dict.fromkeys(("node stop", "power restart", "power off"), PAUSES_NODE),
    "node evict": LOSES_NODE,
    "csv maintenance": STOPS_VOLUME,
    **dict.fromkeys(("cluster stop", "quorum force", "resource"), LOSES_ANY),
}
"""By the first two words of a command, or else by its first. The default is `USES_VM`."""

UNDONE_BY = {
    **dict.fromkeys(("vm save", "vm stop", "vm shut-down"), "vm start"),
    "vm pause": "vm resume",
    "group stop": "group start",
    "resource stop": "resource start",
    "csv maintenance": RECOVER,  # its VMs stay offline afterwards
    "node stop": "node start",
    "power off": "power on",
    "cluster stop": "cluster start",
}
"""The commands whose impact lasts until another command ends it."""

SIMILAR_COMMANDS = {
    "cancel": "job cancel",
    "shutdown": "node stop",
    "online": "csv maintenance",
    "offline": "csv maintenance",
    "quorum": "quorum set",
    "configure": "vm set",
}
"""For each short verb that stands for no `hvlab` command, one that has the same impact."""


def commands_impact(commands: Sequence[Sequence[str]]) -> Impact:
    """Return the impact of a sequence of `hvlab` commands: the widest of each kind."""
    impacts = [_command_impact(words) for words in commands]
    takes = Spare.NONE
    for impact in impacts:
        takes |= impact.takes
    kinds = [field.name for field in fields(Impact) if field.name != "takes"]
    widest = {kind: max(getattr(impact, kind) for impact in impacts) for kind in kinds}
    return Impact(takes=takes, **widest)


def _command_impact(words: Sequence[str]) -> Impact:
    if words[0] == "shell":
        return _cmdlet_impact(words[-1].split()[0].lower())
    return COMMAND_IMPACTS.get(" ".join(words[:2])) or COMMAND_IMPACTS.get(words[0], USES_VM)


def _cmdlet_impact(cmdlet: str) -> Impact:
    if cmdlet.startswith("get-"):
        return SLOWS
    return FAILS_OPERATIONS if cmdlet in ("start-clustergroup", "start-vm") else LOSES_ANY

"""What a user can do about a refusal, as data. Each interface renders it in its own syntax.

PowerShell does that in `windows/pwsh/base/Remedies.cs`.
"""

import enum
import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from protocol.advice import advise


class Action(enum.StrEnum):
    """One step of a remedy. The values appear in the API."""

    START_VM = "start-vm"
    SHUT_DOWN_VM = "shut-down-vm"
    TURN_OFF_VM = "turn-off-vm"
    SAVE_VM = "save-vm"
    RESUME_VM = "resume-vm"
    DISCARD_STATE = "discard-state"
    MAKE_HA = "make-ha"
    ENABLE_CHECKPOINTS = "enable-checkpoints"
    ENABLE_METERING = "enable-metering"
    CANCEL_MIGRATION = "cancel-migration"
    CANCEL_STORAGE_MOVE = "cancel-storage-move"
    RESUME_NODE = "resume-node"
    START_NODE = "start-node"
    CLEAR_QUARANTINE = "clear-quarantine"
    ENABLE_MIGRATION = "enable-migration"
    START_CLUSTER = "start-cluster"
    CREATE_LINUX_VM = "create-linux-vm"
    USE_RELAY = "use-relay"
    USE_NETNS = "use-netns"


@dataclass(frozen=True, slots=True)
class Command:
    """The `hvlab` command of an action. The remedy's target is its argument."""

    words: str
    options: Mapping[str, str | bool] = field(default_factory=dict)
    loses: str = ""


COMMANDS = {
    Action.START_VM: Command("vm start"),
    Action.SHUT_DOWN_VM: Command("vm shut-down"),
    Action.TURN_OFF_VM: Command("vm stop", loses="the guest's memory"),
    Action.SAVE_VM: Command("vm save"),
    Action.RESUME_VM: Command("vm resume"),
    Action.DISCARD_STATE: Command("vm discard-state", loses="the saved memory"),
    Action.MAKE_HA: Command("vm make-ha"),
    Action.ENABLE_CHECKPOINTS: Command("vm set", {"checkpoint_type": "Standard"}),
    Action.ENABLE_METERING: Command("vm set", {"resource_metering": "on"}),
    Action.CANCEL_MIGRATION: Command("migrate", {"cancel": True}),
    Action.CANCEL_STORAGE_MOVE: Command("vm move-storage", {"cancel": True}),
    Action.RESUME_NODE: Command("node resume"),
    Action.START_NODE: Command("node start"),
    Action.CLEAR_QUARANTINE: Command("node start", {"clear_quarantine": True}),
    Action.ENABLE_MIGRATION: Command("node set", {"migration_enabled": "on"}),
    Action.START_CLUSTER: Command("cluster start"),
    Action.CREATE_LINUX_VM: Command("vm create", {"guest": "linux", "memory": "128MiB"}),
    Action.USE_RELAY: Command("up", {"relay": True}),
    Action.USE_NETNS: Command("up", {"fabric": "netns"}),
}


@dataclass(frozen=True, slots=True)
class Remedy:
    """Actions that, taken in order, remove the obstacle of a refused request."""

    actions: tuple[Action, ...]
    target: str = ""
    """The name of the VM or node, unless the actions are about the whole cluster or lab."""

    node: str = ""
    """The node that has the VM, which the Hyper-V cmdlets need. Empty if it does not answer."""

    @property
    def loses(self) -> str:
        """The data that is given up, or an empty string."""
        return " and ".join(filter(None, (COMMANDS[action].loses for action in self.actions)))


NEW_LINUX_VM = Remedy((Action.CREATE_LINUX_VM,), "NAME")

Syntax = Callable[[Command, str], str]
"""Renders a command with its target."""


def as_shell(command: Command, target: str) -> str:
    return advise(command.words, *filter(None, [target]), **command.options)


def as_python(command: Command, target: str) -> str:
    arguments = [json.dumps(target, ensure_ascii=False)] if target else []
    for name, value in command.options.items():
        arguments.append(f"{name}={value if value is True else json.dumps(value)}")
    if command.words == "up":
        return f"Lab({', '.join(arguments)})"
    if command.words == "vm create":
        return f"await lab.create_vm({', '.join(arguments)})"
    words = map(json.dumps, command.words.split())
    return f"await lab.run({', '.join([*words, *arguments])})"


def with_remedies(message: str, remedies: Iterable[Remedy], syntax: Syntax) -> str:
    """Return the message, followed by a sentence with the commands of each remedy."""
    choices = []
    for remedy in remedies:
        steps = (f"`{syntax(COMMANDS[action], remedy.target)}`" for action in remedy.actions)
        loss = f" (which loses {remedy.loses})" if remedy.loses else ""
        choices.append(" and then ".join(steps) + loss)
    if not choices:
        return message
    return f"{message.removesuffix('.')}. Use {', or '.join(choices)}."


def remedy_fields(remedies: Iterable[Remedy]) -> dict[str, Any]:
    """Return the field `remedies` of an error, if it has any. Those that lose data come last."""
    rows = [
        {"actions": [*each.actions], "target": each.target, "node": each.node, "loses": each.loses}
        for each in sorted(remedies, key=lambda remedy: bool(remedy.loses))
    ]
    return {"remedies": rows} if rows else {}


def read_remedies(error: Mapping[str, Any]) -> tuple[Remedy, ...]:
    """Return the remedies of an error's JSON, without those that only a later release knows."""
    return tuple(
        Remedy(tuple(map(Action, row["actions"])), row["target"], row["node"])
        for row in error.get("remedies", ())
        if set(row["actions"]) <= COMMANDS.keys()
    )

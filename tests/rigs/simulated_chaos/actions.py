"""The faults and commands of chaos in simulation.

Each is a template in scenario syntax (docs/reference/scenarios.md), so any script command can be
added.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

COORDINATOR, WITNESS, SAN = "coordinator", "witness", "san"
PLACEHOLDERS = re.compile(r"\b(NODE|PEER|VM|VOLUME|MODE)\b")


@dataclass(frozen=True, slots=True)
class ChaosAction:
    """A command template, and the template that undoes it, if any.

    Upper-case tokens are placeholders. `weight` is its relative frequency within `FAULTS` or
    `OPERATIONS`.
    """

    command: str
    undo: str = ""
    weight: int = 1

    @property
    def needs(self) -> str:
        """The optional component that the action needs: `SAN`, `WITNESS` or an empty string."""
        words = self.command.split()
        if WITNESS in words or "cut-witness" in words:
            return WITNESS
        return SAN if SAN in words or "VOLUME" in words else ""

    @property
    def target(self) -> str:
        """What the action takes out of service until the action is undone.

        The result is `NODE`, a program's name or an empty string.
        """
        if not self.undo or "VM" in self.command:
            return ""
        words = self.command.split()
        return next((kind for kind in ("NODE", COORDINATOR, WITNESS, SAN) if kind in words), "")

    def render(self, names: Mapping[str, str]) -> tuple[str, str]:
        """Return the command and its undo command with the placeholders filled in."""

        def named(words: str) -> str:
            return PLACEHOLDERS.sub(lambda match: names[match[0]], words)

        return named(self.command), named(self.undo)


FAULTS = (
    ChaosAction("kill NODE", "restart NODE", weight=3),
    ChaosAction("pause-agent NODE", "unpause NODE", weight=2),
    ChaosAction("pause NODE", "unpause NODE", weight=2),
    ChaosAction("isolate NODE", "heal NODE", weight=2),
    ChaosAction("drop-outbound NODE", "heal drop-outbound NODE"),
    ChaosAction("drop-inbound NODE", "heal drop-inbound NODE"),
    ChaosAction("cut NODE PEER", "heal NODE PEER"),
    ChaosAction("cut NODE c1", "heal NODE c1"),
    ChaosAction("kill coordinator", "restart coordinator", weight=2),
    ChaosAction("pause coordinator", "unpause coordinator", weight=2),
    ChaosAction("kill-guest VM"),
    ChaosAction("witness down", "witness up"),
    ChaosAction("cut-witness NODE", "heal cut-witness NODE"),
    ChaosAction("storage-fails NODE"),
    ChaosAction("cut NODE san", "heal NODE san", weight=4),
    ChaosAction("pause san", "unpause san", weight=2),
    ChaosAction("kill san", "restart san", weight=2),
)

OPERATIONS = (
    ChaosAction("migrate VM to NODE", weight=20),
    ChaosAction("cancel"),
    ChaosAction("stop VM", "start VM", weight=2),
    ChaosAction("drain NODE", "resume NODE"),
    ChaosAction("stop-node NODE", "start-node NODE"),
    ChaosAction("shutdown NODE", "start-node NODE"),
    ChaosAction("weight NODE 0", "weight NODE 1"),
    ChaosAction("set QuorumArbitrationTimeMax=10"),
    ChaosAction("stop-cluster", "start-cluster"),
    ChaosAction("evict NODE", "add NODE"),
    ChaosAction("quorum MODE"),
    ChaosAction("move VOLUME to NODE", weight=10),
    ChaosAction("redirect VOLUME", "direct VOLUME", weight=2),
)

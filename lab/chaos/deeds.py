"""The faults and operator commands from which chaos chooses.

Each is a template in scenario syntax (docs/reference/scenarios.md), so any script command can be
added.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

COORDINATOR, WITNESS, SAN = "coordinator", "witness", "san"
NAMES = re.compile(r"\b(NODE|PEER|VM|VOLUME)\b")


@dataclass(frozen=True, slots=True)
class Deed:
    """A command template, and the template that undoes it, if any.

    Upper-case tokens are placeholders. `weight` is its relative frequency within `FAULTS` or
    `OPERATIONS`.
    """

    does: str
    undoes: str = ""
    often: int = 1
    on_labs: bool = True
    """Whether it can be applied to real processes at any time."""

    @property
    def needs(self) -> str:
        """The optional component that it needs: `SAN`, `WITNESS` or an empty string."""
        words = self.does.split()
        if WITNESS in words or "cut-witness" in words:
            return WITNESS
        return SAN if SAN in words or "VOLUME" in words else ""

    @property
    def strikes(self) -> str:
        """What it takes out of service until it is undone: `NODE`, a program's name or an empty
        string.
        """
        if not self.undoes or "VM" in self.does:
            return ""
        words = self.does.split()
        return next((one for one in ("NODE", COORDINATOR, WITNESS, SAN) if one in words), "")

    def said(self, names: Mapping[str, str]) -> tuple[str, str]:
        """Return the command and its undo command with the placeholders filled in."""

        def named(words: str) -> str:
            return NAMES.sub(lambda found: names[found[0]], words)

        return named(self.does), named(self.undoes)


FAULTS = (
    Deed("kill NODE", "restart NODE", often=3),
    Deed("pause-agent NODE", "unpause NODE", often=2),
    Deed("pause NODE", "unpause NODE", often=2),
    Deed("isolate NODE", "heal NODE", often=2),
    Deed("drop-outbound NODE", "heal drop-outbound NODE"),
    Deed("drop-inbound NODE", "heal drop-inbound NODE"),
    Deed("cut NODE PEER", "heal NODE PEER"),
    Deed("cut NODE c1", "heal NODE c1"),
    Deed("kill coordinator", "restart coordinator", often=2),
    Deed("pause coordinator", "unpause coordinator", often=2),
    Deed("kill-guest VM"),
    Deed("witness down", "witness up"),
    Deed("cut-witness NODE", "heal cut-witness NODE", on_labs=False),
    Deed("storage-fails NODE", on_labs=False),
    Deed("cut NODE san", "heal NODE san", often=4),
    Deed("pause san", "unpause san", often=2),
    Deed("kill san", "restart san", often=2),
)

ORDERS = (
    Deed("migrate VM to NODE", often=20),
    Deed("cancel"),
    Deed("stop VM", "start VM", often=2),
    Deed("drain NODE", "resume NODE"),
    Deed("stop-node NODE", "start-node NODE"),
    Deed("move VOLUME to NODE", often=10),
    Deed("redirect VOLUME", "direct VOLUME", often=2),
)

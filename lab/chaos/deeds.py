"""What chaos does to a cluster: a line for each fault, and for each thing that people ask for.

All of it is said in commands of scenarios (docs/reference/scenarios.md), so whatever can be played
can join.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

COORDINATOR, WITNESS, SAN = "coordinator", "witness", "san"
NAMES = re.compile(r"\b(NODE|PEER|VM|VOLUME)\b")


@dataclass(frozen=True, slots=True)
class Deed:
    """A command, and the one that undoes it, if it has to be undone. Words in capitals stand for
    names. `often`: its share of all of its kind.
    """

    does: str
    undoes: str = ""
    often: int = 1
    on_labs: bool = True
    """Whether it can be done to real processes at any time."""

    @property
    def needs(self) -> str:
        """What not every lab has, of which it speaks: a san or a witness."""
        words = self.does.split()
        if WITNESS in words or "blind" in words:
            return WITNESS
        return SAN if SAN in words or "VOLUME" in words else ""

    @property
    def strikes(self) -> str:
        """What it takes away for a while: NODE, or a program by its name; empty: nothing."""
        if not self.undoes or "VM" in self.does:
            return ""
        words = self.does.split()
        return next((one for one in ("NODE", COORDINATOR, WITNESS, SAN) if one in words), "")

    def said(self, names: Mapping[str, str]) -> tuple[str, str]:
        """Both commands, with these names."""

        def named(words: str) -> str:
            return NAMES.sub(lambda found: names[found[0]], words)

        return named(self.does), named(self.undoes)


FAULTS = (
    Deed("kill NODE", "revive NODE", often=3),
    Deed("freeze NODE", "thaw NODE", often=2),
    Deed("freeze-node NODE", "thaw NODE", often=2),
    Deed("cut-off NODE", "heal NODE", often=2),
    Deed("mute NODE", "heal mute NODE"),
    Deed("deafen NODE", "heal deafen NODE"),
    Deed("cut NODE PEER", "heal NODE PEER"),
    Deed("cut NODE c1", "heal NODE c1"),
    Deed("kill coordinator", "revive coordinator", often=2),
    Deed("freeze coordinator", "thaw coordinator", often=2),
    Deed("kill-guest VM"),
    Deed("witness down", "witness up"),
    Deed("blind NODE", "heal blind NODE", on_labs=False),
    Deed("storage-fails NODE", on_labs=False),
    Deed("cut NODE san", "heal NODE san", often=4),
    Deed("freeze san", "thaw san", often=2),
    Deed("kill san", "revive san", often=2),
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

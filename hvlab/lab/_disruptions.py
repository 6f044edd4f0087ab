"""Asks a lab's checker for the account of its VMs' disruptions."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from hvlab._shared import Command
from hvlab.errors import Inconclusive, Refused, is_expected
from hvlab.state import Disruption, read

__tracebackhide__ = is_expected


@dataclass(frozen=True, slots=True)
class Account:
    """`vms` are those that were seen running. `unobserved` says why an account is incomplete."""

    disruptions: Sequence[Disruption]
    vms: Sequence[str]
    unobserved: Mapping[str, str]

    def select(self, vm: str | None, longer_than_s: float) -> list[Disruption]:
        """Return the answer of `Lab.disruptions`, or raise `Inconclusive`."""
        for name, reason in self.unobserved.items():
            if vm in (None, name):
                raise Inconclusive(f"the disruptions of {name} are not known: {reason}")
        if not any(vm in (None, name) for name in self.vms):
            raise Inconclusive(f"the checker has not seen {vm or 'any VM'} running")
        selected = [
            each
            for each in self.disruptions
            if vm in (None, each.vm)
            if each.kind == "restart" or each.length_s > longer_than_s or not each.has_ended
        ]
        if longer_than_s and selected and all(each.cause == "host-overload" for each in selected):
            raise Inconclusive(f"this machine was too busy to run the guests: {selected[0]}")
        return selected


def read_account(checker: Command | None, clients: Sequence[Mapping[str, Any]]) -> Account:
    """Return the account so far, with the outages in these results of clients. Blocks."""
    if checker is None:
        raise Refused("only the checker observes disruptions: give the lab check=True")
    outages = [{"vm": each["vm"], **row} for each in clients for row in each.get("outages", ())]
    reply = checker.ask("disruptions", json.dumps(outages))
    disruptions = [read(Disruption, row) for row in reply["disruptions"]]
    return Account(disruptions, reply["vms"], reply["unobserved"])

"""How an etcd member without data may start."""

from dataclasses import replace

import pytest

from coordinator.store.etcd_health import ListedMember
from lab.hosts import empty_member
from lab.hosts.empty_member import Bootstrap, DataLost, Join, Wait, decide
from tests.mutants import instead

E1, E2, E3 = (ListedMember(n, f"e{n}", (f"a{n}", f"b{n}"), (f"client{n}",)) for n in (1, 2, 3))
RUNNING = [E1, E2, E3]
NEVER_RAN = [E1, replace(E2, client_urls=()), E3]
ADDED = [replace(E1, peer_urls=("a1",)), replace(E2, name="", client_urls=()), E3]
CASES = {
    "all are new": ([], [], Bootstrap()),
    "the others began without it": (NEVER_RAN, NEVER_RAN, Bootstrap()),
    "nobody answers": (None, None, Wait(("e1", "e3"))),
    "the silent one may have the data": (None, [], Wait(("e1",))),
    "the one that answers may lag": (NEVER_RAN, None, Wait(("e3",))),
    "one remembers it": (RUNNING, None, DataLost()),
    "another is empty too": ([], RUNNING, DataLost()),
    "it was removed": ([E1, E3], [E1, E3], DataLost()),
    "it was added again": (ADDED, ADDED, Join("e1=a1,e2=a2,e2=b2,e3=a3,e3=b3")),
    "it has run since it was added": (ADDED, RUNNING, DataLost()),
}


def wrong_decisions():
    return [
        case
        for case, (first, third, expected) in CASES.items()
        if decide("e2", E2.peer_urls, {"e1": first, "e3": third}) != expected
    ]


def test_a_member_starts_only_if_all_others_confirm_that_it_has_never_run():
    assert wrong_decisions() == []


@pytest.mark.parametrize("decision", ["Wait", "DataLost"])
def test_mutant_that_starts_anyway_is_caught(decision):
    with instead(empty_member, decision, lambda _: lambda *reasons: Bootstrap()):
        assert wrong_decisions()

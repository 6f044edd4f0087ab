"""A command whose change the nodes apply afterwards exits with 0 only once they have."""

import pytest

from cli import waiting
from cli.errors import EXIT_INCONCLUSIVE, EXIT_OK
from tests.cli.invocation import call
from tests.support.cli.commands_storage import DISK, VOLUME
from tests.support.cli.render_quorum import quorum

AT = "/volumes/Volume1"
NOT_HELD = quorum(witness={**quorum()["witness"], "state": "Unreachable", "counted": False})


def volume(access, **fields):
    return {
        **VOLUME,
        "vms": [],
        "nodes": [{"node": "node2", "access": access, "reason": ""}],
    } | fields


def disk(paths_up):
    return {**DISK, "paths": [{"node": "node2", "up": paths_up, "of": 2, "registered": True}]}


def mode(words, before, after):
    route = f"POST {AT}/{words.split()[0]}"
    return f"csv {words}", route, AT, volume(before), volume(after), "node2"


CHANGES = [
    mode("redirect Volume1 on", "direct", "redirected"),
    mode("redirect Volume1 off", "redirected", "direct"),
    mode("maintenance Volume1 on", "direct", "maintenance"),
    mode("maintenance Volume1 on", "redirected", "maintenance"),
    mode("maintenance Volume1 off", "maintenance", "direct"),
    (
        *("csv rename Volume1 Data", f"POST {AT}/rename", "/volumes/Data"),
        *(volume("direct", resource_state="OnlinePending"), volume("direct"), "mounted"),
    ),
    ("quorum set NodeMajority", "PUT /quorum", "/quorum", quorum(pending=True), quorum(), "votes"),
    ("quorum set DiskOnly --witness /w", "PUT /quorum", "/quorum", NOT_HELD, quorum(), "Witness"),
    (
        "node weight node1 0",
        "PATCH /nodes/node1",
        "/quorum",
        quorum(pending=True),
        quorum(),
        "votes",
    ),
]


@pytest.mark.parametrize(
    ("words", "route", "row", "late", "applied", "named"), CHANGES, ids=[c[0] for c in CHANGES]
)
def test_exit_code_is_0_only_if_the_state_holds(
    api, monkeypatch, words, route, row, late, applied, named
):
    monkeypatch.setattr(waiting, "APPLY_TIMEOUT_S", 0.0)
    api.respond(route, (200, late))
    api.respond("GET /disks/Cluster Disk 1", (200, disk(paths_up=2)))
    api.respond(f"GET {row}", (200, late), (200, applied))

    stuck = call(api.url, *words.split())
    done = call(api.url, *words.split())

    assert stuck.code == EXIT_INCONCLUSIVE
    assert named in stuck.err
    assert done.code == EXIT_OK


def test_node_without_a_path_may_stay_redirected(api):
    api.respond(f"POST {AT}/redirect", (200, volume("redirected")))
    api.respond("GET /disks/Cluster Disk 1", (200, disk(paths_up=0)))

    assert call(api.url, "csv", "redirect", "Volume1", "off").code == EXIT_OK

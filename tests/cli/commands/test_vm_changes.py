"""The commands that change a VM: what they request, and what they print."""

import pytest

from cli.errors import EXIT_OK, EXIT_USAGE
from tests.cli.invocation import call

DISK = {"number": 1, "volume": "Volume1", "path": "sql01/disk1.vhd", "size_bytes": 1 << 20}
VM = {"name": "sql01", "state": "Offline", "node": "node1", "home": "Volume1", "folder": "sql01"}


@pytest.mark.parametrize(
    ("line", "route", "body"),
    [
        (
            "vm set sql01 --memory 2MiB --no-switch",
            "PATCH /vms/sql01",
            {"memory": 2 << 20, "switch": ""},
        ),
        ("vm rename sql01 orders", "POST /vms/sql01/rename", {"name": "orders"}),
        (
            "vm add-disk sql01 1MiB --volume V2",
            "POST /vms/sql01/disks",
            {"size": 1 << 20, "volume": "V2"},
        ),
        ("vm add-disk sql01 --path V1/a.vhd", "POST /vms/sql01/disks", {"path": "V1/a.vhd"}),
    ],
)
def test_request_contains_only_the_given_options(api, line, route, body):
    api.accept(route, {**VM, "disks": [DISK]})
    assert call(api.url, *line.split()).code == EXIT_OK
    assert api.bodies(route) == [body]


@pytest.mark.parametrize(
    "line",
    [
        "vm set sql01",
        "vm set sql01 --memory lots",
        "vm set sql01 --switch a --no-switch",
        "vm add-disk sql01",
        "vm add-disk sql01 1MiB --path V1/a.vhd",
        "vm remove-disk sql01 0",
    ],
)
def test_incomplete_or_conflicting_options_are_usage_errors(api, line):
    assert call(api.url, *line.split()).code == EXIT_USAGE


def test_show_lists_the_volume_the_disks_and_the_missing_role(api):
    api.respond(
        "GET /vms/sql01", (200, {**VM, "disks": [DISK], "clustered": False, "notes": "[b]x"})
    )
    shown = call(api.url, "vm", "show", "sql01").out
    assert all(
        text in shown for text in ("Volume1/sql01/disk1.vhd, 1 MiB", "no cluster role", "[b]x")
    )


def test_make_ha_prints_the_warnings_of_its_report(api):
    check = {"name": "Network", "result": "Warning", "message": "No switch: node2."}
    api.respond(
        "POST /vms/sql01/make-ha", (200, {"vm": "sql01", "result": "Warning", "checks": [check]})
    )
    result = call(api.url, "vm", "make-ha", "sql01")
    assert result.code == EXIT_OK
    assert "node2" in result.out
    assert "with warnings" in result.out

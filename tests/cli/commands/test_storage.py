"""`hvlab disk` and `hvlab csv`: requests, output and usage errors."""

import os
import signal
from types import SimpleNamespace
from typing import Any

import pytest

from cli.confirmation import DISK_PHRASE
from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE, Inconclusive
from cli.waiting import wait_for_row, wait_for_vm
from tests.cli.fake_api import FakeApi, error, serving
from tests.cli.invocation import call
from tests.support.cli.commands_storage import DISK, VOLUME

FREE = {**DISK, "name": "", "id": "6002", "clustered": False, "state": "Available", "owner": None}
AT = "/volumes/Volume1"


def test_disks_are_listed_and_shown_with_their_paths(api: FakeApi) -> None:
    api.respond("GET /disks", (200, [DISK, FREE]))
    api.respond("GET /disks/Cluster Disk 1", (200, DISK))

    assert "Cluster Disk 1" in call(api.url, "disk", "list").out
    free = call(api.url, "disk", "list", "--available").out
    assert "6002" in free
    assert "6001" not in free
    assert "2 of 2" in call(api.url, "disk", "show", "Cluster Disk 1").out


def test_all_disks_are_added_that_are_not_in_the_cluster(api: FakeApi) -> None:
    api.respond("GET /disks", (200, [DISK, FREE]))
    api.respond("POST /disks", (201, FREE))
    api.respond("GET /disks/6002", (200, {**FREE, "state": "Online", "name": "Cluster Disk 2"}))

    result = call(api.url, "disk", "add", "--json")
    assert result.code == EXIT_OK
    assert api.bodies("POST /disks") == [{"disk": "6002"}]


def test_disk_owner_is_shown_or_changed(api: FakeApi) -> None:
    where = "/disks/Cluster Disk 1"
    api.respond(f"GET {where}", (200, DISK))
    api.respond(f"POST {where}/owner", (202, DISK))

    assert "owned by node1" in call(api.url, "disk", "owner", "Cluster Disk 1").out
    assert call(api.url, "disk", "owner", "Cluster Disk 1", "node1").code == EXIT_OK
    assert api.bodies(f"POST {where}/owner") == [{"to": "node1"}]


def test_csv_enable_sets_the_enable_shared_volumes_property(api: FakeApi) -> None:
    rows = [{"name": "SharedVolumesRoot", "value": "ClusterStorage"}]
    api.respond("PATCH /cluster/properties", (200, rows))

    assert "ClusterStorage" in call(api.url, "csv", "enable").out
    assert api.bodies("PATCH /cluster/properties") == [{"EnableSharedVolumes": "Enabled"}]


def test_volumes_are_listed_and_shown_with_how_each_node_reaches_them(api: FakeApi) -> None:
    api.respond("GET /volumes", (200, [VOLUME]))
    api.respond(f"GET {AT}", (200, VOLUME))

    assert "ClusterStorage" in call(api.url, "csv", "show").out
    shown = call(api.url, "csv", "show", "Volume1").out
    assert r"C:\ClusterStorage\Volume1" in shown
    assert "redirected" in shown
    assert "it has no path" in shown


@pytest.mark.parametrize(
    ("args", "route", "body"),
    [
        (
            ["add", "Cluster Disk 1", "--force"],
            "/volumes",
            {"disk": "Cluster Disk 1", "force": True},
        ),
        (["move", "Volume1", "--to", "NODE1"], f"{AT}/move", {"to": "NODE1"}),
        (["redirect", "Volume1", "on"], f"{AT}/redirect", {"on": True}),
        (["maintenance", "Volume1", "off"], f"{AT}/maintenance", {"on": False}),
        (["rename", "Volume1", "Data"], f"{AT}/rename", {"name": "Data"}),
    ],
)
def test_csv_commands_send_the_expected_request(
    api: FakeApi, args: list[str], route: str, body: dict[str, Any]
) -> None:
    api.accept(f"POST {route}", VOLUME)
    api.respond(f"GET {AT}", (200, VOLUME))

    assert call(api.url, "csv", *args).code == EXIT_OK
    assert api.bodies(f"POST {route}") == [body]


def test_csv_list_prints_the_same_as_show_without_a_name(api: FakeApi) -> None:
    api.respond("GET /volumes", (200, [VOLUME]))

    assert call(api.url, "csv", "list") == call(api.url, "csv", "show")
    assert call(api.url, "csv", "list", "--json").data == [VOLUME]


@pytest.mark.parametrize(
    "args", [("csv", "move", "Volume1", "--to", "node2"), ("disk", "owner", "6001", "node2")]
)
def test_move_that_ends_on_another_node_fails_and_names_it(api: FakeApi, args) -> None:
    for at, action, row in ((AT, "move", VOLUME), ("/disks/6001", "owner", DISK)):
        api.respond(f"POST {at}/{action}", (202, {**row, "moving_to": "node2"}))
        api.respond(f"GET {at}", (200, {**row, "owner": "node3"}))

    failed = call(api.url, *args, "--json")

    assert (failed.code, failed.data["error"]["code"]) == (EXIT_FAILED, "moved-elsewhere")
    assert "node3 instead of node2" in failed.data["error"]["message"]
    assert call(api.url, *args, "--no-wait").code == EXIT_OK


def test_csv_check_with_findings_exits_with_code_1(api: FakeApi) -> None:
    sound = {"volume": "Volume1", "epoch": 3, "files": 2, "sound": True, "findings": []}
    corrupted = {**sound, "sound": False, "findings": ["block 7 belongs to two files"]}
    api.respond(f"POST {AT}/check", (200, sound), (200, corrupted))

    assert call(api.url, "csv", "check", "Volume1").code == EXIT_OK
    result = call(api.url, "csv", "check", "Volume1")
    assert result.code == EXIT_FAILED
    assert "two files" in result.out


def test_api_refusal_message_is_printed(api: FakeApi) -> None:
    api.respond(f"DELETE {AT}", (409, error("volume-in-use", "Volume1 has files of sql01 (5947).")))

    result = call(api.url, "csv", "remove", "Volume1")
    assert result.code == EXIT_FAILED
    assert "5947" in result.err


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (["csv", "redirect", "Volume1", "maybe"], "expected on or off"),
        (["csv", "move"], "Missing argument"),
        (
            ["vm", "create", "x", "--memory", "1MiB", "--local", "--volume", "V"],
            "--local cannot be combined",
        ),
    ],
)
def test_invalid_arguments_send_no_request(api: FakeApi, args: list[str], fragment: str) -> None:
    result = call(api.url, *args)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert api.asked == []


@pytest.mark.parametrize(
    "args",
    [["--confirm", DISK_PHRASE], ["--confirm", " Those nodes  are OFF. "]],
)
def test_disk_force_proceeds_with_the_confirmation_option(api: FakeApi, args: list[str]) -> None:
    api.respond("POST /disks/Cluster Disk 1/force", (200, DISK))

    assert call(api.url, "disk", "force", "Cluster Disk 1", *args).code == EXIT_OK
    assert api.bodies("POST /disks/Cluster Disk 1/force") == [{"confirm": True}]


@pytest.mark.parametrize(
    ("args", "types", "fragment"),
    [
        ([], None, f'pass --confirm "{DISK_PHRASE}" if that is true'),
        ([], "yes", "nothing was done: expected the confirmation"),
        (["--confirm", "no other node runs"], None, "nothing was done: expected the confirmation"),
    ],
)
def test_disk_force_without_its_confirmation_sends_no_request(
    api: FakeApi, args: list[str], types: str | None, fragment: str
) -> None:
    result = call(api.url, "disk", "force", "Cluster Disk 1", *args, types=types)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert api.asked == []


def test_vm_create_prints_the_volume_and_passes_local(api: FakeApi) -> None:
    api.respond("POST /vms", (201, {}))
    api.respond(
        "GET /vms/x", (200, {"name": "x", "state": "Online", "node": "node1", "home": "V2"})
    )

    result = call(api.url, "vm", "create", "x", "--memory", "1MiB")

    assert (
        result.out.strip()
        == "x was created with 1 MiB of memory: Online on node1, with its files on V2."
    )
    assert "volume" not in api.bodies("POST /vms")[0]
    call(api.url, "vm", "create", "x", "--memory", "1MiB", "--local")
    assert api.bodies("POST /vms")[1]["local"] is True


def moving(state: str, outcome: str | None, copied_bytes: int) -> tuple[int, dict[str, Any]]:
    """Return a VM whose files are moving, or have moved, to Volume2."""
    how = {"move": 1, "to": "Volume2", "state": state, "outcome": outcome, "reason": ""}
    sizes = {"copied_bytes": copied_bytes, "total_bytes": 100, "seconds": 1.0}
    return 200, {"name": "sql01", "storage_move": {**how, **sizes}}


CLOSED = moving("Closed", "completed", 100)


def test_storage_move_waits_through_a_coordinator_outage(api: FakeApi) -> None:
    api.respond("POST /vms/sql01/move-storage", (202, {"vm": "sql01", "move": 1}))
    api.respond("GET /vms/sql01", moving("Copying", None, 10), *[(0, None)] * 5, CLOSED)

    result = call(api.url, "vm", "move-storage", "sql01", "--to", "Volume2")

    assert result.code == EXIT_OK
    assert "10 % of" in result.err


class Impatient(FakeApi):
    """Sends Ctrl-C at the first poll, when it is too late to cancel."""

    async def answer(self, request: Any) -> Any:
        if request.method == "POST" and request.path.endswith("/cancel-storage-move"):
            self.respond("GET /vms/sql01", CLOSED)
        elif request.path.endswith("/vms/sql01") and not self.bodies("GET /vms/sql01"):
            os.kill(os.getpid(), signal.SIGINT)
        return await super().answer(request)


@pytest.mark.live
def test_ctrl_c_that_is_too_late_for_a_move_of_storage_shows_how_it_ended() -> None:
    with serving(Impatient()) as api:
        api.respond("POST /vms/sql01/move-storage", (202, {"vm": "sql01", "move": 1}))
        api.respond("GET /vms/sql01", moving("Switched", None, 100))
        api.respond(
            "POST /vms/sql01/cancel-storage-move", (409, error("no-move", "It is decided."))
        )

        result = call(api.url, "vm", "move-storage", "sql01", "--to", "Volume2")

    assert result.code == EXIT_OK
    assert "It is decided." in result.err
    assert "Moved the files of sql01 to Volume2" in result.out


class Waiting:
    """A session with a jumping clock and an API that always returns the same row."""

    def __init__(self, row: dict[str, Any]) -> None:
        self.row, self.at = row, 0.0
        self.api = self

    async def get(self, where: str) -> dict[str, Any]:
        return self.row

    def now(self) -> float:
        return self.at

    async def sleep(self) -> None:
        self.at += 50.0


async def test_wait_timeout_reports_the_current_state_and_reason() -> None:
    session: Any = Waiting({"state": "OnlinePending", "reason": "Nobody reaches it."})

    with pytest.raises(Inconclusive, match=r"^It is still OnlinePending after 120 s \(Nobody"):
        await wait_for_row(
            session, "/disks/1", lambda row: False, lambda r: f"It is still {r['state']}"
        )
    assert session.at == 150.0


async def test_timeout_of_a_start_names_what_the_vm_waits_for():
    session = Waiting({"name": "a", "state": "Offline", "wish": "on", "reason": "Node1 is paused."})
    session.options = SimpleNamespace(as_json=True)

    with pytest.raises(Inconclusive, match=r"Offline after 120 s \(Node1 is paused\)"):
        await wait_for_vm(session, "a", "Online")

"""Invalid arguments and damaged disks on a SAN lab give clear errors; the rest keeps running."""

import hashlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.journal import RECORD, SLOT, Frame, decode_frame
from agent.storage.csvfs.layout import SUPERBLOCK_LOCATIONS, read_superblock
from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.live.bad_input_lab import BadInputLab, one_line_error, short
from tests.live.cli import ROOT, WITHIN_S
from tests.support.polling import attempts, wait_for

pytestmark = pytest.mark.live

NETWORKS = """\
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
"""
TOPOLOGY = f"""\
name: bad
timing: {{delay: 250ms, threshold: 5}}
properties: {{QuorumGraceTime: 30}}  # the guest outlasts a restart of the other node
{NETWORKS}nodes: {{node1: {{memory: 512MiB}}, node2: {{memory: 512MiB}}}}
coordinator: {{networks: [management]}}
san:
  luns:
    - {{name: data1, size: 64MiB, use: volume}}
    - {{name: data2, size: 64MiB, use: volume}}
    - {{name: data3, size: 32MiB, use: volume}}
    - {{name: data4, size: 32MiB, use: volume}}
    - {{name: foreign, size: 32MiB, use: disk}}
    - {{name: tiny, size: 8MiB, use: disk}}
  chap: {{name: hvlab, secret: a-long-enough-secret}}
"""
LEDGER = ("--memory", "4MiB", "--workload", "ledger:rate=50/s")
SOON_S = 10.0
LONG = "x" * 65


class Stored(BadInputLab):
    """The lab, and the files of its SAN."""

    def lun(self, name: str) -> Path:
        return self.record.state_dir / "san" / "luns" / f"{name}.img"

    def damage(self, name: str, blocks: list[int]) -> None:
        """Corrupt blocks after their type marker and within the shortest record's length."""
        with self.lun(name).open("r+b") as file:
            for block in blocks:
                file.seek(block * BLOCK_BYTES + 16)
                file.write(b"\xaa" * 16)

    def needed_records(self, name: str) -> list[list[int]]:
        """Return the first block in each mirror of uncheckpointed records, oldest first."""
        image = memoryview(self.lun(name).read_bytes())
        superblock = read_superblock(bytes(image[: 1 << 20]), len(image) // BLOCK_BYTES)

        def frame(kind: bytes, block: int) -> Frame | None:
            area = bytes(image[block * BLOCK_BYTES :][: superblock.slot_blocks * BLOCK_BYTES])
            return decode_frame(kind, superblock.uuid, area, 0, wraps=False)

        slots = [frame(SLOT, place) for place in superblock.slots]
        kept = max(slot.sequence for slot in slots if slot is not None)
        mirrors, blocks_by_sequence = superblock.journals, dict[int, list[int]]()
        for block in range(superblock.journal_blocks):
            record = frame(RECORD, mirrors[0] + block)
            if record is not None and record.sequence > kept:
                blocks_by_sequence[record.sequence] = [start + block for start in mirrors]
        return [blocks_by_sequence[sequence] for sequence in sorted(blocks_by_sequence)]

    def until(self, path: str, **wanted: Any) -> Any:
        def matches(row):
            return all(row[key] == value for key, value in wanted.items())

        return wait_for(lambda: self.get(path), matches, SOON_S)

    def until_redirected(self, node: str) -> None:
        wait_for(
            lambda: {row["node"]: row["access"] for row in self.get("/volumes/Volume1")["nodes"]},
            lambda access: access.get(node) == "redirected",
            SOON_S,
        )

    def goes_on(self) -> bool:
        """Return whether the guest on the first volume keeps acknowledging writes."""
        before = self.get("/vms/led1")["steps"]
        return any(self.get("/vms/led1")["steps"] > before for _ in attempts(SOON_S))

    def happened(self, number: int, fragment: str) -> bool:
        code, out, _ = self.call("events", "--id", str(number), "--json")
        return code == EXIT_OK and fragment in out

    def move(self, volume: str) -> None:
        """Move the volume off its owner as soon as another node can own it."""
        wait_for(
            lambda: self.call("csv", "move", volume, "--no-wait"),
            lambda said: said[0] == EXIT_OK,
            SOON_S,
        )

    def fail_over(self, volume: str) -> None:
        """Take the volume from its owner without a release, which would write a checkpoint."""
        owner = self.get(f"/volumes/{volume}")["owner"]
        other = "node2" if owner == "node1" else "node1"
        self.data("fault", "cut", "san", "--node", owner)
        try:
            for row in self.get("/volumes"):
                self.until(f"/volumes/{row['name']}", owner=other, state="direct")
        finally:
            self.data("fault", "heal", "san", "--node", owner)

    def damage_needed_record(self) -> None:
        # What a checkpoint has already is read from there, and harms nobody.
        while not 2 <= len(needed := self.needed_records("data3")) <= 8:
            self.data("vm", "start", "led3")
            self.data("vm", "stop", "led3")
        self.damage("data3", needed[0])


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stored]:
    """Volumes 1 to 4 and two disks; led1 runs at node1 with its files on Volume1."""
    lab = Stored(tmp_path_factory.mktemp("stored"), TOPOLOGY)
    with lab.running():
        with lab.lun("foreign").open("r+b") as file:
            file.seek(1080)
            file.write(b"\x53\xef" * 200)
        lab.data("vm", "create", "led1", *ON1, "--disk", "1MiB", "--node", "node1")
        lab.data("vm", "create", "led3", *LEDGER, "--volume", "Volume3", "--disk", "1MiB")
        lab.data("vm", "stop", "led3")
        yield lab
        assert lab.tracebacks() == []
    assert lab.home.labs() == ()


ON1 = (*LEDGER, "--volume", "Volume1")


@pytest.mark.parametrize(
    ("args", "code", "expected_text"),
    [
        (
            ["disk", "show", "nope"],
            EXIT_FAILED,
            "There is no disk 'nope': see `hvlab disk list`",
        ),
        (["disk", "add", "nope"], EXIT_FAILED, "No node sees a disk 'nope': name one that"),
        (["disk", "remove", "nope"], EXIT_FAILED, "There is no clustered disk 'nope'"),
        (["disk", "remove", "Cluster Disk 1"], EXIT_FAILED, "is not in Available Storage (5965)"),
        (["disk", "owner", "nope", "node1"], EXIT_FAILED, "There is no clustered disk 'nope'"),
        (["disk", "owner", "Cluster Disk 5", "node9"], EXIT_FAILED, "no node 'node9'"),
        (
            ["disk", "owner", "Cluster Disk 1", "node2"],
            EXIT_FAILED,
            "move it with `csv move Volume1`",
        ),
        (
            ["csv", "add", "Cluster Disk 1"],
            EXIT_FAILED,
            "is Cluster Shared Volume: first remove the",
        ),
        (
            ["csv", "add", "Cluster Disk 9"],
            EXIT_FAILED,
            "There is no clustered disk 'Cluster Disk 9'",
        ),
        (["csv", "add", "Cluster Disk 6"], EXIT_FAILED, "a volume needs 16777216: use"),
        (["csv", "add", "Cluster Disk 6", "--force"], EXIT_FAILED, "use a larger LUN (5964)"),
        (["csv", "show", "Volume9"], EXIT_FAILED, "There is no shared volume 'Volume9'"),
        (["csv", "check", "Volume9"], EXIT_FAILED, "There is no shared volume 'Volume9'"),
        (["csv", "remove", "Volume9"], EXIT_FAILED, "There is no shared volume 'Volume9'"),
        (
            ["csv", "remove", "Volume1"],
            EXIT_FAILED,
            "Volume1 holds files of led1 (5947): move or delete",
        ),
        (["csv", "move", "Volume9"], EXIT_FAILED, "There is no shared volume 'Volume9'"),
        (
            ["csv", "move", "Volume1", "--to", "node9"],
            EXIT_FAILED,
            "no node 'node9': specify a node",
        ),
        (["csv", "redirect", "Volume9", "on"], EXIT_FAILED, "There is no shared volume 'Volume9'"),
        (["csv", "redirect", "Volume1", "maybe"], EXIT_USAGE, "'maybe': expected on or off"),
        (["csv", "maintenance", "Volume9", "on"], EXIT_FAILED, "no shared volume 'Volume9'"),
        (
            ["csv", "rename", "Volume1", "Volume2"],
            EXIT_FAILED,
            "named 'Volume2' exists",
        ),
        (
            ["csv", "rename", "Volume2", "a/b"],
            EXIT_USAGE,
            "Invalid volume name 'a/b': use 1 to 64",
        ),
        (["csv", "rename", "Volume2", ".."], EXIT_USAGE, "Invalid volume name '..'"),
        (["csv", "rename", "Volume2", LONG], EXIT_USAGE, "should have at most 64 characters"),
        (
            ["csv", "enable", "--root", "../x"],
            EXIT_USAGE,
            "Invalid volume root name '../x'",
        ),
        (
            ["vm", "create", "a", *LEDGER],
            EXIT_USAGE,
            "the VM has none: give it a disk on a shared volume",
        ),
        (
            ["vm", "create", "a", *LEDGER, "--volume", "Volume9", "--disk", "1MiB"],
            *(EXIT_FAILED, "no shared volume 'Volume9' (5945): name one of Volume1, Volume2"),
        ),
        (
            ["vm", "create", "a", *LEDGER, "--volume", "../led1", "--disk", "1MiB"],
            *(EXIT_FAILED, "There is no shared volume '../led1'"),
        ),
        (
            ["vm", "create", "..", *ON1, "--disk", "1MiB"],
            EXIT_USAGE,
            "Invalid VM name '..'",
        ),
        (
            ["vm", "create", "a", *ON1, "--disk", "0"],
            EXIT_USAGE,
            "but the VM's first disk has 0 bytes",
        ),
        (["vm", "create", "a", *ON1, "--disk", "-1"], EXIT_USAGE, "'-1': must not be negative"),
        (
            ["vm", "create", "a", *ON1, "--disk", "34000B"],
            EXIT_USAGE,
            "expected a positive multiple of 512, up to",
        ),
        (
            ["vm", "create", "a", *ON1, "--disk", "1GiB"],
            EXIT_FAILED,
            "needs 1073741824 bytes on Volume1",
        ),
        (["vm", "create", "a", *ON1, "--disk", "9EB"], EXIT_USAGE, "invalid size '9EB'"),
    ],
    ids=short,
)
def test_invalid_disk_and_volume_commands_change_nothing(
    unchanged_lab: BadInputLab, args: list[str], code: int, expected_text: str
) -> None:
    ended, out, err = unchanged_lab.call(*args)

    assert (ended, out) == (code, ""), err
    assert expected_text in one_line_error(err)


def test_csv_enable_is_idempotent(unchanged_lab: BadInputLab) -> None:
    assert unchanged_lab.data("csv", "enable") == {"enabled": True, "root": "ClusterStorage"}


@pytest.mark.parametrize(
    ("lun", "expected_text"),
    [
        ("{name: a, size: 513B}", "LUN size of 513 bytes: expected a multiple of 4096"),
        ("{name: a, size: 0}", "invalid LUN size of 0 bytes"),
        ("{name: a, size: -1}", "'-1': must not be negative"),
        ("{name: ../a, size: 32MiB}", "invalid LUN name '../a'"),
        ("{name: a, size: 32MiB, use: toy}", "line 6: san.luns[0].use: "),
    ],
    ids=short,
)
def test_invalid_san_starts_no_lab(
    unchanged_lab: BadInputLab, tmp_path: Path, lun: str, expected_text: str
) -> None:
    path = tmp_path / "wrong.yaml"
    path.write_text(f"name: wrong\n{NETWORKS}nodes: {{node1: {{}}}}\nsan: {{luns: [{lun}]}}\n")

    code, out, err = unchanged_lab.call("up", str(path))

    assert (code, out) == (EXIT_USAGE, "")
    assert expected_text in one_line_error(err)


def test_lun_creation_failure_gives_the_reason_and_leaves_no_lab(
    unchanged_lab: BadInputLab, tmp_path: Path
) -> None:
    path = tmp_path / "wrong.yaml"
    luns = "[{name: a, size: 32MiB}]"
    path.write_text(f"name: wrong\n{NETWORKS}nodes: {{node1: {{}}}}\nsan: {{luns: {luns}}}\n")

    # A host whose files may not be so large, as where its disk is full.
    done = subprocess.run(
        ["prlimit", f"--fsize={1 << 20}", *unchanged_lab.argv("up", str(path))],
        cwd=ROOT,
        env=unchanged_lab.env,
        capture_output=True,
        text=True,
        timeout=WITHIN_S,
        check=False,
    )

    assert (done.returncode, done.stdout) == (EXIT_FAILED, "")
    begun, stderr = done.stderr.splitlines()
    assert begun == "wrong: starting a SAN, a coordinator and 1 node"
    kept = unchanged_lab.home.root / "failed" / "wrong"
    assert one_line_error(f"{stderr}\n").startswith(
        "hvlab: san exited before it was ready: san san: "
    )
    assert f"a.img cannot be sized to {32 << 20} bytes: File too large. (logs: {kept})" in stderr
    assert [log.name for log in kept.iterdir()] == ["san.log"]


# ---- from here on each test hurts what no later one needs


def test_disk_with_foreign_data_is_formatted_only_with_force(lab: Stored) -> None:
    """It was written to after the nodes had found it blank, so only its owner can notice."""
    held = hashlib.sha256(lab.lun("foreign").read_bytes()).digest()
    for expected_text in (
        "did not become a volume: ",
        "holds something that hvlab did not write (5964)",
    ):
        code, out, err = lab.call("csv", "add", "Cluster Disk 5")

        assert (code, out) == (EXIT_FAILED, "")
        assert expected_text in one_line_error(err)
        assert hashlib.sha256(lab.lun("foreign").read_bytes()).digest() == held
        assert lab.until("/disks/Cluster%20Disk%205", state="Online")["role"] == "Available Storage"

    assert lab.data("csv", "add", "Cluster Disk 5", "--force")["name"] == "Volume5"
    assert lab.goes_on()


def test_a_volume_that_is_added_again_still_has_its_files(lab: Stored) -> None:
    lab.data("csv", "remove", "Volume5")
    lab.until("/disks/Cluster%20Disk%205", state="Online")
    assert lab.data("csv", "add", "Cluster Disk 5")["name"] == "Volume5"
    assert lab.data("csv", "check", "Volume5")["sound"]


def test_vm_without_disk_space_fails_with_the_reason_and_volume_stays_usable(lab: Stored) -> None:
    code, out, err = lab.call("vm", "create", "full", *ON1, "--disk", "61MiB")

    assert code == EXIT_FAILED, out
    assert "are needed: delete files" in err
    assert lab.get("/vms/full")["state"] == "Failed"
    lab.data("vm", "stop", "full")
    lab.data("vm", "delete", "full")
    assert lab.goes_on()


def test_a_node_without_a_path_is_not_made_the_owner(lab: Stored) -> None:
    owner = lab.get("/volumes/Volume1")["owner"]
    other = "node2" if owner == "node1" else "node1"
    lab.data("fault", "cut", "san", "--node", other)
    try:
        lab.until_redirected(other)
        code, out, err = lab.call("csv", "move", "Volume1", "--to", other)
        assert (code, out) == (EXIT_FAILED, "")
        assert f"Node {other} cannot own Cluster Disk 1 now" in one_line_error(err)
        assert lab.goes_on()
    finally:
        lab.data("fault", "heal", "san", "--node", other)


def test_planned_move_loses_nothing_of_a_corrupt_journal(lab: Stored) -> None:
    lab.damage_needed_record()
    lab.move("Volume3")
    lab.until("/disks/Cluster%20Disk%203", state="Online")

    assert lab.data("csv", "check", "Volume3")["sound"]


def test_corrupt_journal_makes_the_volume_read_only_with_a_reason(lab: Stored) -> None:
    lab.damage_needed_record()
    lab.fail_over("Volume3")
    lab.until("/disks/Cluster%20Disk%203", state="Online")

    code, _, err = lab.call("vm", "start", "led3")
    assert code == EXIT_FAILED
    # Its owner offers it to no VM; another node may have to open a file to be told.
    assert "stays read-only" in err or "no node can reach Volume3" in err
    code, out, _ = lab.call("csv", "check", "Volume3")
    assert code == EXIT_FAILED
    assert "Volume3 is DAMAGED" in out
    assert "the volume shows its earlier state and stays read-only" in " ".join(out.split())
    assert lab.goes_on()


def test_corrupt_superblocks_take_only_that_volume_offline(lab: Stored) -> None:
    lab.damage("data4", [*SUPERBLOCK_LOCATIONS])
    lab.move("Volume4")

    why = lab.until("/volumes/Volume4", state="offline", owner=None)["reason"]
    assert "both superblocks are damaged" in why
    assert lab.happened(5150, "both superblocks are damaged")
    assert lab.goes_on()


def test_deleted_lun_file_fails_only_its_volume_and_logs_an_event(
    lab: Stored,
) -> None:
    lab.data("vm", "create", "led2", *LEDGER, "--volume", "Volume2", "--disk", "1MiB")
    lab.lun("data2").unlink()

    why = lab.until("/volumes/Volume2", state="offline", owner=None)["reason"]
    assert "the disk no longer exists on this path" in why
    assert lab.happened(9067, "gave up Cluster Disk 2 (Volume2)")
    assert lab.get("/vms/led2")["state"] == "Online", "its guest waits"
    assert lab.goes_on()


def test_node_with_wrong_chap_secret_falls_back_to_redirected_io(
    lab: Stored,
) -> None:
    """The SAN logs the cause, the cluster reports no path, and no I/O is lost."""
    secrets = lab.record.state_dir / "chap.json"
    assert lab.call("fault", "kill", "node2")[0] == EXIT_OK
    secrets.write_text(json.dumps({"name": "hvlab", "secret": "not-the-secret-of-it"}))
    # Earlier tests have damaged a volume, for which the restart would wait.
    assert lab.run("fault", "restart", "node2", "--no-wait")[0] == EXIT_OK

    lab.until_redirected("node2")
    log = (lab.record.state_dir / "logs" / "san.log").read_text()
    assert "login-refused" in log
    assert "the peer's CHAP name or secret is wrong" in log
    nodes = {row["node"]: row for row in lab.get("/volumes/Volume1")["nodes"]}
    assert "no path to the disk: " in nodes["node2"]["reason"]
    assert lab.goes_on()


def test_vms_stay_online_and_api_responds_while_the_san_is_down(lab: Stored) -> None:
    assert lab.call("fault", "kill", "san")[0] == EXIT_OK
    assert lab.get("/vms/led1")["state"] == "Online"
    assert lab.call("disk", "list")[0] == EXIT_OK
    code, _, err = lab.call("fault", "cut", "san", "--node", "node1")
    assert code == EXIT_FAILED
    assert "cannot connect to the SAN" in one_line_error(err)

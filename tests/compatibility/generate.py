"""Write the newest release's `files.tar.xz` and `pinned/`, and `interface.txt`. See README.md."""

import io
import json
import re
import shutil
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.compatibility.interface import (
    SNAPSHOT,
    documented_words,
    format_snapshot,
    select_documented,
)
from tests.compatibility.live.batch import batch
from tests.compatibility.live.edited_lab import write_edited_lab
from tests.compatibility.live.modules import WITH_HELP, help_lines
from tests.compatibility.live.renamed_lab import (
    FAULT_LIST,
    RECORD,
    write_renamed_lab,
    write_switched_experiment,
)
from tests.compatibility.live.samples import (
    CHAOS_SCHEDULE,
    describe_2022_lab,
    describe_strict_lab,
    write_chaos_schedule,
    write_etcd_lab,
    write_hosts,
    write_interrupted_experiment,
    write_measurements,
    write_stopped_lab,
    write_vm_lab,
)
from tests.compatibility.live.tours import NETWORKS, TOURS, up
from tests.compatibility.pins import NEWEST, RELEASES, ROOT, STORED_SURFACES, added_by, pinned_path
from tests.compatibility.surfaces import SURFACES

WORK = Path("/tmp/hvlab-fixtures/work")
FILES = WORK / "files"
SKIPPED = ("*.log", "*.lock", "*.sock", "*.html", "*.tmp", "*:0")
"""The last two are etcd's spare log files and its sockets."""

UNSTABLE = re.compile(
    r"^(?!openapi).*: .*\.(steps\.S|explained\.|predicted\.|(causes|routes)\[\]\.)"
    r"|^(?!openapi).*: .*\.(unobserved|missed_downtime|machine_limit|disk_io|missed\[\])\."
    r"|^(cli|lab|shell): --(json|keep|winrm)"
)
"""Keys that depend on timing or name a VM, and flags that only an example mentions."""

WITNESS_LAB = f"""\
name: witness
{NETWORKS}\
nodes: {{node1: {{memory: 1GiB}}, node2: {{memory: 1GiB}}}}
quorum: {{witness: {{disk: quorum1}}}}
"""


def pin_stored(name, lines):
    """Pin the lines that no earlier release has."""
    new = set(lines).difference(
        *(added_by(name, release) for release in RELEASES if release != NEWEST)
    )
    if text := "".join(f"{line}\n" for line in sorted(new)):
        path = pinned_path(name, NEWEST)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")


def copy_lab(cli, folder, files):
    """Kill every program of the lab that runs in `folder`, and copy what is left on disk."""
    for lab in (folder / "home/labs").glob("*"):
        record = json.loads((lab / "lab.json").read_text())
        listed = cli.run("fault list")["faults"]
        killed = [row["target"] for row in listed if row["fault"] == "kill"]
        for program in (*record["coordinators"], *record["nodes"], *record["sans"]):
            if program["name"] not in killed:
                cli.run(f"fault kill {program['name']}")
        copy_lab_folder(lab, files / "labs" / lab.name)


def copy_lab_folder(lab, copy):
    shutil.copytree(lab, copy, ignore=shutil.ignore_patterns(*SKIPPED))
    # The boot id would identify the machine, and would make the old pids look current on it.
    boot_id = json.loads((lab / "lab.json").read_text())["boot_id"]
    for path in (copy / "lab.json", *copy.glob("*.pid")):
        path.write_text(path.read_text().replace(boot_id, "0" * 32))


def run_tour(name):
    """Run a tour twice: copy the first lab, and return the lines that both runs have seen."""
    tour, finish = TOURS[name]
    first, second = WORK / name, WORK / f"{name}-again"
    first.mkdir()
    second.mkdir()
    with batch(first) as cli:
        tour(cli, first)
        seen_first = set(cli.seen)
        if name == "2022":
            (FILES / "ws2022-answers.json").write_text(json.dumps(describe_2022_lab(cli, first)))
        if name == "strict":
            (FILES / "strict-answers.json").write_text(json.dumps(describe_strict_lab(cli)))
        if name == "faults":  # killing the programs ends some of the faults
            (FILES / "faulty-answers.json").write_text(json.dumps(cli.run("fault list")))
            shutil.copy(first / "home/labs/faulty/faults.json", FILES)
        copy_lab(cli, first, FILES)
    with batch(second) as cli:
        tour(cli, second)
        unstable = seen_first ^ cli.seen
        finish(cli)
    for line in sorted(unstable):
        print("depends on timing, not pinned:", line)
    return cli.seen - unstable


def copy_witness_folder():
    """Without a SAN a disk witness is a folder. It takes an even number of nodes to use it."""
    folder = WORK / "witness"
    folder.mkdir()
    with batch(folder) as cli:
        witness = Path(up(cli, folder, WITNESS_LAB)["state_dir"]) / "witness/quorum1"
        cli.until("status", lambda _: all(any(witness.glob(x)) for x in ("record-*", "copy-*")))
        cli.run("fault kill node1")
        cli.run("fault kill node2")
        shutil.copytree(witness, FILES / "witness")


def copy_vm_lab():
    folder = WORK / "vms"
    folder.mkdir()
    with batch(folder) as cli:
        answers = write_vm_lab(cli, folder)
        copy_lab(cli, folder, FILES)
    shutil.copy(folder / "backup.sqlite", FILES / "vms-backup.sqlite")
    (FILES / "vms-answers.json").write_text(json.dumps(answers))


def copy_hosts():
    folder = WORK / "hosts"
    folder.mkdir()
    answers = write_hosts(folder)
    shutil.copytree(folder / "site", FILES / "site", ignore=shutil.ignore_patterns(*SKIPPED))
    (FILES / "site-answers.json").write_text(json.dumps(answers))


def copy_etcd_lab():
    folder = WORK / "etcd"
    folder.mkdir()
    with batch(folder) as cli:
        answers = write_etcd_lab(cli, folder)
    copy_lab_folder(folder / "home/labs/etcd", FILES / "labs/etcd")
    for log in (FILES / "labs/etcd").rglob("*.wal"):  # etcd preallocates 64 MB for each
        log.write_bytes(log.read_bytes().rstrip(b"\0") + bytes(4096))
    (FILES / "etcd-answers.json").write_text(json.dumps(answers))


def copy_stopped_lab():
    folder = WORK / "stopped"
    folder.mkdir()
    with batch(folder) as cli:
        answers = write_stopped_lab(cli, folder)
    copy_lab_folder(folder / "home/labs/stopped", FILES / "labs/stopped")
    shutil.copy(folder / "memo.img", FILES)
    shutil.copy(folder / "live-record.jsonl", FILES)
    (FILES / "stopped-answers.json").write_text(json.dumps(answers))


def copy_edited_lab():
    folder = WORK / "edited"
    folder.mkdir()
    with batch(folder) as cli:
        answers = write_edited_lab(cli, folder)
    copy_lab_folder(folder / "home/labs/edited", FILES / "labs/edited")
    (FILES / "edited-answers.json").write_text(json.dumps(answers))


def copy_renamed_lab():
    folder = WORK / "renamed"
    folder.mkdir()
    with batch(folder) as cli:
        answers = write_renamed_lab(cli, folder)
    copy_lab_folder(folder / "home/labs/renamed", FILES / "labs/renamed")
    shutil.copy(folder / RECORD, FILES)
    shutil.copy(folder / FAULT_LIST, FILES)
    (FILES / "renamed-answers.json").write_text(json.dumps(answers))
    write_switched_experiment(folder)
    shutil.copytree(
        folder / "switched", FILES / "switched", ignore=shutil.ignore_patterns(*SKIPPED)
    )


def copy_chaos_schedule():
    folder = WORK / "chaos"
    folder.mkdir()
    write_chaos_schedule(folder)
    shutil.copy(folder / CHAOS_SCHEDULE, FILES)


def copy_experiment():
    folder = WORK / "experiment"
    folder.mkdir()
    write_interrupted_experiment(folder)
    shutil.copytree(folder, FILES / "experiment", ignore=shutil.ignore_patterns(*SKIPPED))


def copy_measurements():
    folder = WORK / "measurements"
    folder.mkdir()
    answers = write_measurements(folder)
    skipped = shutil.ignore_patterns("home", *SKIPPED)
    shutil.copytree(folder, FILES / "measurements", ignore=skipped)
    (FILES / "measurements-answers.json").write_text(json.dumps(answers))


def pack_files():
    shutil.copy(WORK / "2022/collected.json", FILES)
    shutil.copy(WORK / "imported/degraded.json", FILES)
    shutil.copy(WORK / "imported/degraded.yaml", FILES)
    shutil.copy(WORK / "analysis/trace.json", FILES)
    shutil.copytree(WORK / "with-san/exports", FILES / "exports")
    shutil.copytree(WORK / "2022/exports/tree", FILES / "exports/tree")
    shutil.copy(WORK / "without-san/backup.sqlite", FILES)
    shutil.copy(WORK / "without-lab/played.jsonl", FILES / "record.jsonl")
    with tarfile.open(RELEASES[NEWEST] / "files.tar.xz", "w:xz") as archive:
        for path in sorted(FILES.rglob("*")):
            member = tarfile.TarInfo(str(path.relative_to(FILES)))  # no owner and no time
            member.mode = path.stat().st_mode & 0o777
            if path.is_dir():  # a fault can leave an empty folder in place of a file
                member.type = tarfile.DIRTYPE
                archive.addfile(member)
            else:
                member.size = path.stat().st_size
                archive.addfile(member, io.BytesIO(path.read_bytes()))


def read_surfaces():
    """Return the facts of each surface that needs no lab."""
    surfaces = {name: set(lines()) for name, lines in SURFACES.items()}
    surfaces["modules"] = {line for command in WITH_HELP for line in help_lines(command, WORK)}
    # PowerShell's own are not ours to keep, and `powershell` has those of the other modules.
    surfaces["cmdlets"] = {name for name in surfaces["cmdlets"] if "-Cluster" in name}
    return surfaces


def pin(surfaces):
    for name in STORED_SURFACES:
        pin_stored(name, surfaces[name])
    stable = {
        name: {fact for fact in facts if not UNSTABLE.search(fact)}
        for name, facts in surfaces.items()
        if name not in STORED_SURFACES
    }
    selected = select_documented(stable, documented_words(ROOT))
    SNAPSHOT.write_text(format_snapshot(selected), encoding="utf-8")


if __name__ == "__main__":
    FILES.mkdir(parents=True)
    with ThreadPoolExecutor(3) as pool:
        tours = pool.map(run_tour, TOURS)
        surfaces = read_surfaces()
        surfaces |= {f"live-{name}": seen for name, seen in zip(TOURS, tours, strict=True)}
    pin(surfaces)
    copy_witness_folder()
    if "--linux" in sys.argv:
        copy_vm_lab()
    copy_hosts()
    copy_etcd_lab()
    copy_stopped_lab()
    copy_edited_lab()
    copy_renamed_lab()
    copy_chaos_schedule()
    copy_experiment()
    copy_measurements()
    pack_files()

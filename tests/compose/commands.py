"""What `make compose-test` checks of compose/run.yaml: single commands on a user's folder."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from cli.errors import EXIT_FAILED, EXIT_OK
from lab.common.errors import LabError
from lab.net.compose.docker import ROOT, compose_argv, run_command
from tests.compose.project import Note, expect
from windows.rehearsal import example

FILE = "run.yaml"
TOPOLOGY = ROOT / "docs/examples/whatif/office.yaml"
USER_ID = 54321
"""Under root, the folder is given to this user, whom the image does not know."""


class UserFolder:
    """A folder that only its owner can enter, and commands that run on it."""

    def __init__(self, path: Path, compose_folder: Path) -> None:
        self.path = path
        self._compose_folder = compose_folder
        shutil.copy(example.FILE, path)
        shutil.copy(TOPOLOGY, path)
        (path / "lab.py").write_text("raise SystemExit('a file of the user was imported')")
        if os.geteuid() == 0:
            for each in (path, *path.iterdir()):
                os.chown(each, USER_ID, USER_ID)

    def hvlab(self, *args: str, code: int) -> Any:
        """Return the command's JSON output. Raises LabError unless it exits with `code`."""
        options = ["-f", FILE, "run", "--rm", "-v", f"{self.path}:/work"]
        done = subprocess.run(
            [*compose_argv(), *options, "hvlab", *args, "--json"],
            cwd=self._compose_folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode != code or not done.stdout.startswith("{"):
            raise LabError(
                f"hvlab {args[0]} exited with {done.returncode}: {done.stderr}{done.stdout}"
            )
        expect("a compilation of the PowerShell modules", "compiling" in done.stderr, False)
        return json.loads(done.stdout)

    def expect_own_report(self, name: str) -> None:
        report = (self.path / name).stat()
        folder = self.path.stat()
        expect(f"the owner of {name}", report.st_uid, folder.st_uid)
        expect(f"the group of {name}", report.st_gid, folder.st_gid)


def check_commands(compose_folder: Path, note: Note, *, build: bool, powershell: bool) -> None:
    """Raises LabError at the first wrong result."""
    if build:
        note(f"docker compose -f {FILE} build")
        run_command([*compose_argv(), "-f", FILE, "build"], cwd=compose_folder)
    with tempfile.TemporaryDirectory(prefix="my scripts ") as name:
        folder = UserFolder(Path(name), compose_folder)
        _check_whatif(folder)
        note("whatif leaves its report in the user's folder, owned by the user")
        if powershell:
            _check_script(folder)
            note("shell --check reads the user's script, and rehearse finds its outage")


def _check_whatif(folder: UserFolder) -> None:
    folder.hvlab("whatif", TOPOLOGY.name, "--case=fail-HV1", "--html=whatif.html", code=EXIT_FAILED)
    folder.expect_own_report("whatif.html")


def _check_script(folder: UserFolder) -> None:
    script = example.FILE.name
    folder.hvlab("shell", "--check", script, code=EXIT_OK)
    case = "--case=migration-fails@Suspend-ClusterNode:1"
    report = folder.hvlab("rehearse", f".\\{script}", case, "--html=report.html", code=EXIT_FAILED)
    expect(
        "the findings", [finding["id"] for finding in report["findings"]], [f"outage@{script}:2"]
    )
    folder.expect_own_report("report.html")

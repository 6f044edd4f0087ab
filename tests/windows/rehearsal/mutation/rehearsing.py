"""Runs `hvlab rehearse` on a careful script or a mutant, until it has a finding."""

import re
import signal
import subprocess
import sys
from pathlib import Path

from lab.verify.scenarios.results import EXIT_CODES
from tests.windows.rehearsal.mutation.corpus import SCRIPTS, TEXTS

CONFIRMED_FINDING = re.compile(r"\[(\d+)/(\d+)\] \S+: (outage|data-loss|false-success|hang)\b")
VERDICTS = {code: verdict.value for verdict, code in EXIT_CODES.items()}


def rehearse(name: str, folder: Path, *options: str) -> str:
    """Return pass, fail or inconclusive. The folder gets the script and `report.txt`."""
    script = name.partition(":")[0]
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / f"{script}.ps1"
    file.write_text(TEXTS[name])
    command = [str(Path(sys.executable).with_name("hvlab")), "rehearse", file.name, *options]
    command += ["--topology", str(SCRIPTS / f"{script}.yaml")]
    if (setup := SCRIPTS / f"{script}.setup.ps1").exists():
        command += ["--setup", str(setup)]
    with (
        (folder / "report.txt").open("w", buffering=1) as report,
        subprocess.Popen(
            command,
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process,
    ):
        is_stopping = False
        for line in process.stdout:
            report.write(line)
            finding = CONFIRMED_FINDING.match(line)
            # After the last case the signal could only cut the report short.
            if finding and finding[1] != finding[2] and not is_stopping:
                process.send_signal(signal.SIGINT)
                is_stopping = True
    if is_stopping:
        return "fail"  # a signal that comes as the command ends replaces its exit code
    text = (folder / "report.txt").read_text()
    # Python also exits with 1 if it crashes, and that must not count as a finding.
    if process.returncode not in VERDICTS or "Traceback (most recent call last)" in text:
        raise RuntimeError(f"the rehearsal of {name} ended with {process.returncode}:\n{text}")
    return VERDICTS[process.returncode]

"""Runs `hvlab experiment` in a child process."""

import json
import os
import subprocess
import sys
from typing import Any

from hvlab._shared import child_environment
from hvlab.errors import Inconclusive, Refused

_MAIN = "import sys; from hvlab._root import main; sys.exit(main())"


def run_experiment(
    file: str | os.PathLike[str],
    output: str | os.PathLike[str] | None = None,
    *,
    predict: bool = False,
    fabric: str | None = None,
    name: str | None = None,
    api: str | None = None,
) -> dict[str, Any]:
    """Run or continue an experiment, with progress on stderr. Return its `experiment.json`.

    `migrations` in the result has one row per run, failed ones too. Pool only rows that agree in
    `outcome`, `operation_outcome` and `restarts`. Raises `Refused` for an invalid file. It starts a
    lab on `fabric`, unless `name` or `api` selects a running one.
    See docs/reference/experiments.md.
    """
    argv = [sys.executable, "-P", "-c", _MAIN, "experiment", "--json"]
    argv += ["--predict"] if predict else []
    argv += [] if output is None else [f"--output={os.fspath(output)}"]
    lab = {"fabric": fabric, "name": name, "api": api}
    argv += [f"--{option}={value}" for option, value in lab.items() if value is not None]
    argv += ["--", os.fspath(file)]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, env=child_environment()) as process:
        try:
            printed, _ = process.communicate()
        except BaseException:  # on SIGTERM it stops its lab and writes the results so far
            process.terminate()
            process.wait()
            raise
    try:
        answer: dict[str, Any] = json.loads(printed)
    except ValueError:
        raise Inconclusive("The experiment ended early: call again to continue it.") from None
    if "error" in answer:
        raise Refused(answer["error"]["message"], answer["error"]["code"])
    return answer

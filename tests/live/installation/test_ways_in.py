"""The ways in of docs/how-to/install.md, with an installed hvlab and outside the checkout.

pip installs offline here. `make install-test` adds pipx and uv, which need a package index.
The way with Docker is part of `make compose-test`.
"""

import json
import os
import re
import subprocess
import sys
import sysconfig
import urllib.request
from pathlib import Path
from urllib.parse import urlsplit

import junitparser
import pytest
import yaml

from protocol.io.packages import ROOT
from tests.support.doc_examples import fits, tolerant
from tests.support.environment import without_settings
from tests.support.needs import needs_program
from tests.support.pwsh import needs_pwsh
from tests.support.wheels import copy_source, run

pytestmark = [needs_pwsh, needs_program("git", "git")]

WITHIN_S = 600
INSTALL_PAGE = (ROOT / "docs/how-to/install.md").read_text()
WORKFLOW = yaml.safe_load((ROOT / "docs/examples/ci/rehearse.yml").read_text())
INSTALLERS = ["pip", "pipx", "uv"] if os.environ.get("HVLAB_ALL_INSTALLERS") else ["pip"]
OFFLINE_PIP = {"PIP_NO_INDEX": "1", "PIP_NO_BUILD_ISOLATION": "0", "PIP_NO_COMPILE": "0"}
"""pip reads the last two the other way round: 0 turns isolation and compilation off."""

RUNNER_PIPX = 'pipx() { [ "$1" = install ] || python -m "${@:2}"; }'
"""The runner's hvlab is installed already, and junitparser comes with it."""

RUNNER_SUDO = "sudo() { :; }"
"""The steps that set up the runner must not change this machine."""

ONE_NODE = "name: one\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {node1: }\n"


class User:
    """Types commands into bash, with nothing of the checkout on the PATH."""

    def __init__(self, home: Path):
        self.home = home
        self.env = {
            name: value
            for name, value in without_settings("HVLAB_PWSH").items()
            if not name.startswith(("PYTHON", "VIRTUAL_ENV"))
        }
        self.env |= {
            "PATH": f"{home}/bin:{home}/venv/bin:/usr/local/bin:/usr/bin:/bin",
            "HVLAB_HOME": f"{home}/labs",
            "PIPX_HOME": f"{home}/pipx",
            "PIPX_BIN_DIR": f"{home}/bin",
            "UV_TOOL_DIR": f"{home}/uv",
            "UV_TOOL_BIN_DIR": f"{home}/bin",
        }

    def start(self, commands, folder, **variables):
        return subprocess.Popen(
            ["bash", "-ec", commands],
            cwd=folder,
            env=self.env | variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, commands, folder, *, code=0, **variables):
        with self.start(commands, folder, **variables) as process:
            output = output_of(process)
        assert process.returncode == code, output
        return output


def output_of(process):
    try:
        return process.communicate(timeout=WITHIN_S)[0]
    finally:
        process.kill()


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    folder = copy_source(tmp_path_factory.mktemp("clone"))
    identity = ["-c", "user.name=test", "-c", "user.email=test@hvlab.test"]
    for words in (["init"], ["add", "."], [*identity, "commit", "--no-gpg-sign", "-m", "all"]):
        run("git", *words, cwd=folder)
    return folder


@pytest.fixture(scope="module", params=INSTALLERS)
def user(request, clone, tmp_path_factory):
    """A user who has typed the page's line: for pipx with a clone, for the others with its URL."""
    installer = request.param
    user = User(tmp_path_factory.mktemp(installer))
    (command,) = re.findall(rf"^\| .* \| `({installer} [a-z ]+) SOURCE` \|", INSTALL_PAGE, re.M)
    run(sys.executable, "-m", "venv", user.home / "venv")
    if installer == "pip":
        (site,) = user.home.glob("venv/lib/*/site-packages")
        (site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
        # The environment's own setuptools may be too old to build without isolation.
        user.run("pip uninstall --yes setuptools", user.home)
        user.env |= OFFLINE_PIP
    else:
        user.run(f"pip install {installer} junitparser", user.home)
    source = clone if installer == "pipx" else f"git+{clone.as_uri()}"
    user.run(f"{command} {source}", user.home)
    return user


def test_built_in_example_has_the_finding_that_the_readme_shows(user, tmp_path):
    script, shown = re.search(
        r"```powershell\n(.*?)```.*?```text\n(.*?)```", (ROOT / "README.md").read_text(), re.S
    ).groups()

    output = user.run("hvlab rehearse example --case no-room@node2", tmp_path, code=1)

    assert all(line in output for line in script.splitlines())
    assert fits(tolerant(f"...\n{shown}...\n"), tolerant(output)), output
    assert list(tmp_path.iterdir()) == []


def commands_of(job, values):
    """Return the commands of a job, with `values` for its expressions."""
    commands = "\n".join(step["run"] for step in WORKFLOW["jobs"][job]["steps"] if "run" in step)
    expanded = re.sub(r"\$\{\{ (\S+) \}\}", lambda match: str(values[match[1]]), commands)
    return f"{RUNNER_PIPX}\n{RUNNER_SUDO}\n{expanded}"


def test_workflow_marks_the_line_and_joins_the_shards_in_one_junit_file(user, tmp_path):
    (tmp_path / "patch.ps1").write_text("# Pauses a node.\nSuspend-ClusterNode node2\n")
    shards = WORKFLOW["jobs"]["rehearse"]["strategy"]["matrix"]["shard"]

    jobs = [
        user.start(
            commands_of("rehearse", {"matrix.shard": shard, "strategy.job-total": len(shards)}),
            tmp_path,
            GITHUB_WORKSPACE=str(tmp_path),
        )
        for shard in shards
    ]
    log = "".join(map(output_of, jobs))
    user.run(commands_of("junit", {}), tmp_path)

    assert 1 in [job.returncode for job in jobs], log
    assert "\n::error file=patch.ps1,line=2,title=false-success " in log
    report = junitparser.JUnitXml.fromfile(str(tmp_path / "junit.xml"))
    cases = [test for suite in report for test in suite if test.name != "clean"]
    assert sorted(case.name for case in cases) == sorted(re.findall(r"^\[\S+\] (\S+): ", log, re.M))
    (failed,) = [case for case in cases if case.name == "call-fails@Suspend-ClusterNode:2"]
    assert "false-success at patch.ps1:2" in failed.result[0].message


def test_under_wsl_the_browser_is_sent_to_an_address_that_windows_reaches(user, tmp_path):
    (tmp_path / "one.yaml").write_text(ONE_NODE)
    browser = urllib.request.build_opener(
        urllib.request.HTTPCookieProcessor(), urllib.request.ProxyHandler({})
    )
    try:
        started = user.run("hvlab up one.yaml; hvlab down", tmp_path, WSL_DISTRO_NAME="Ubuntu")
        with_console = user.run("hvlab up one.yaml --console", tmp_path, WSL_DISTRO_NAME="Ubuntu")
        (login,) = re.findall(r"^Console: (\S+)", with_console, re.M)
        browser.open(login).close()
        console = f"http://{urlsplit(login).netloc}"
        with browser.open(f"{console}/api/docs") as page:
            reference = page.read().decode()
        with browser.open(f"{console}/api/openapi.json") as page:
            schema = json.load(page)
    finally:
        user.run("hvlab down --all", tmp_path)

    assert "hvlab console" in started
    assert urlsplit(login).hostname == "127.0.0.1"
    assert "/api/openapi.json" in reference
    assert schema["paths"]

"""One lab from the wheel, as an ordinary user, with the newest Python and the oldest PowerShell.

The user has an empty cache, no capabilities, and a module with a Get-VM of its own, as PowerCLI is.
"""

import hashlib
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.deploy.pwsh.cache import cache_folder
from protocol.io.packages import ROOT
from protocol.naming import file_key
from tests.support import other_versions
from tests.support.needs import needs_program
from tests.support.other_versions import OLDEST_POWERSHELL
from tests.support.pythons import NEWEST_PYTHON
from tests.support.unprivileged import NOBODY
from tests.support.wheels import TIMEOUT_S, run
from tests.windows.live.winrm_clients import invoke, runspace_pool
from windows.pwsh.io.build import MODULES

pytestmark = pytest.mark.skipif(
    not other_versions.are_installed(),
    reason="the other Python and PowerShell are not installed (make setup-extended installs them)",
)

DEBIAN_GOPATH = Path("/usr/share/gocode")
OTHER_MODULE = "function Get-VM { }; function Get-Cluster { }; function Get-Other { 'other' }"
LOOKUPS = "(Get-Command Get-VM).ModuleName; (Get-Command Get-Cluster).ModuleName; Get-Other"
LOOKUP_RESULTS = ["Hyper-V", "FailoverClusters", "other"]
DIGEST_OF_FILE_KEYS = """
import hashlib
from protocol.naming import file_key
characters = "".join(map(chr, range(0x110000)))
print(hashlib.sha256(file_key(characters).encode(errors="ignore")).hexdigest())
"""
TRY_A_CMDLET = """
import os
from windows.pwsh.io.trial import try_cmdlet
os.dup2(1, 2)
try_cmdlet(os.environ)
"""
DRAIN = r"""
$ErrorActionPreference = 'Stop'
$volume = 'C:\ClusterStorage\Volume1'
$null = New-VM web01 -MemoryStartupBytes 32MB -Path $volume `
    -NewVHDPath "$volume\web01.vhdx" -NewVHDSizeBytes 16MB
$null = Add-ClusterVirtualMachineRole -VMName web01
Start-VM web01
(Get-ClusterGroup web01).OwnerNode.Name
$null = Suspend-ClusterNode node1 -Drain -Wait
Invoke-Command node2 { "$((Get-VM web01).State) on $env:COMPUTERNAME" }
Test-Path "$volume\web01.vhdx"
"""


class User:
    """Runs programs in `home` with few variables: as nobody, if the tests run as root."""

    def __init__(self, home, programs):
        self.home = home
        self.env = {"HOME": str(home), "PATH": f"{home}/venv/bin:{programs}:/usr/bin:/bin"}
        self.identity = {}
        home.mkdir()
        if os.getuid() == 0:
            os.chown(home, NOBODY, NOBODY)
            self.identity = {"user": NOBODY, "group": NOBODY, "extra_groups": ()}

    def run(self, *argv):
        return run(*argv, cwd=self.home, env=self.env, **self.identity)

    def write(self, name, content):
        path = self.home / name
        self.run("mkdir", "-p", path.parent)
        self.run("touch", path)
        path.write_bytes(content)

    def hvlab(self, *arguments):
        return json.loads(self.run("hvlab", *arguments, "--json"))


def link_or_copy(source, target):
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)


@pytest.fixture(scope="module")
def user(wheel):
    # Other users can read neither pytest's folders nor root's cache.
    with tempfile.TemporaryDirectory(prefix="hvlab-") as name:
        folder = Path(name)
        shutil.copytree(
            other_versions.FOLDER,
            folder,
            symlinks=True,
            copy_function=link_or_copy,
            dirs_exist_ok=True,
        )
        folder.chmod(0o755)
        user = User(folder / "home", programs=folder / "powershell/bin")
        user.write(wheel.name, wheel.read_bytes())
        user.write(".local/share/powershell/Modules/Other/Other.psm1", OTHER_MODULE.encode())
        python = folder / "python/bin/python"
        user.run(python, "-m", "venv", "--system-site-packages", "--without-pip", "venv")
        user.run("python", "-m", "pip", "install", "--no-index", "--no-compile", wheel.name)
        yield user


@pytest.fixture(scope="module")
def node1(user):
    """Start the lab of the example workflow, and return its first node's WinRM endpoint."""
    user.write("lab.yaml", (ROOT / "docs/examples/ci/lab.yaml").read_bytes())
    try:
        user.hvlab("up", "lab.yaml")
        inventory = user.hvlab("inventory")["all"]
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("no_proxy", "127.0.0.1")
            yield SimpleNamespace(
                host=inventory["hosts"]["node1"]["ansible_host"],
                port=inventory["hosts"]["node1"]["ansible_port"],
                user=inventory["vars"]["ansible_user"],
                password=inventory["vars"]["ansible_password"],
            )
        logs = [path.read_text() for path in user.home.glob(".local/state/hvlab/labs/*/logs/*.log")]
        assert logs
        assert [log for log in logs if "Traceback" in log] == []
    finally:
        user.hvlab("down", "--all", "--yes")


def test_first_start_compiles_every_module_and_says_so_once(user):
    first = user.run("python", "-c", TRY_A_CMDLET)
    second = user.run("python", "-c", TRY_A_CMDLET)

    assert "compiling" in first
    for module in MODULES.iterdir():
        assert f"compiled {module.name} " in first
        assert len(list(user.home.glob(f".cache/hvlab/modules/{module.name}-*"))) == 1
    assert second == ""


def test_doctor_runs_a_cmdlet_and_names_the_versions(user):
    report = user.hvlab("doctor")

    checks = {check["name"]: check for check in report["checks"]}
    assert report["python"].startswith(f"{NEWEST_PYTHON}.")
    assert checks["pwsh"]["problem"] is None
    assert f"PowerShell {OLDEST_POWERSHELL}." in checks["pwsh"]["detail"]
    assert not checks["network namespaces"]["available"]


def test_file_names_fold_as_with_this_python(user):
    characters = "".join(map(chr, range(0x110000)))
    expected = hashlib.sha256(file_key(characters).encode(errors="ignore"))

    assert user.run("python", "-c", DIGEST_OF_FILE_KEYS).strip() == expected.hexdigest()


def test_script_creates_a_vm_and_drains_its_node(user, node1):
    user.write("drain.ps1", DRAIN.encode())

    result = user.hvlab("shell", "--node", "node1", "-File", "drain.ps1")

    assert result == {"output": ["node1", "Running on node2", True], "errors": []}


def test_installed_module_hides_no_cmdlet_in_the_shell_or_its_children(user, node1):
    script = f"{LOOKUPS}; pwsh -NoProfile -Command '{LOOKUPS}'"

    assert user.hvlab("shell", "-Command", script)["output"] == LOOKUP_RESULTS * 2


def test_installed_module_hides_no_cmdlet_over_psrp(node1):
    with runspace_pool(node1) as pool:
        assert invoke(pool, LOOKUPS) == LOOKUP_RESULTS


@needs_program("go", "golang-go")
@pytest.mark.skipif(
    not (DEBIAN_GOPATH / "src/github.com/masterzen/winrm").is_dir(),
    reason="Go's WinRM client is not installed (Debian package golang-github-masterzen-winrm-dev)",
)
def test_go_client_logs_in_with_ntlm_and_only_with_the_password(node1, tmp_path):
    source, client = Path(__file__).parents[2] / "windows/live/winrm_client.go", tmp_path / "client"
    # The cache keeps Go's standard library, which takes half a minute to compile.
    cache = cache_folder(os.environ) / "go-build"
    settings = {"GO111MODULE": "off", "GOPATH": str(DEBIAN_GOPATH), "GOCACHE": str(cache)}
    run("go", "build", "-o", client, source, cwd=tmp_path, env=os.environ | settings)
    argv = [client, "-port", str(node1.port), "-script", f"{LOOKUPS}; (Get-ClusterNode).Name"]

    output = run(*argv, cwd=tmp_path, env={"WINRM_PASSWORD": node1.password})
    refused = subprocess.run(
        argv, env={"WINRM_PASSWORD": "wrong"}, capture_output=True, text=True, timeout=TIMEOUT_S
    )

    assert output.split() == [*LOOKUP_RESULTS, "node1", "node2"]
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "401" in refused.stderr

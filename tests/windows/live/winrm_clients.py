"""A lab with WinRM endpoints, and unmodified clients for them."""

import contextlib
import os

import psutil
import pytest
import winrm
from pypsrp.powershell import PowerShell, RunspacePool
from pypsrp.wsman import WSMan

from hvlab import Lab
from lab.process.home import Home

WAIT_TIMEOUT_S = 60

POWER_COMMANDS = r"""
'Restart-Computer', 'Stop-Computer', 'shutdown', 'C:\Windows\System32\shutdown.exe' | % {
    $found = Get-Command $_ | select -First 1
    if ($found.ResolvedCommand) { $found = $found.ResolvedCommand }
    "$_=$($found.ImplementingType)$($found.Path)"
}
"""
"""Looks up the commands that would turn off the machine, without running them."""


def assert_shadowed(lines):
    """Check the output of POWER_COMMANDS. Call it before a test uses any of them."""
    values = dict(line.strip().split("=") for line in lines if line.strip())
    assert len(values) == 4
    assert values["Restart-Computer"].startswith("Hvlab.")
    assert values["Stop-Computer"].startswith("Hvlab.")
    for name in ("shutdown", r"C:\Windows\System32\shutdown.exe"):
        assert "/modules/Hvlab-" in values[name]


@contextlib.contextmanager
def winrm_lab(folder, **options):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_HOME", str(folder))
        patch.setenv("no_proxy", "127.0.0.1")
        with Lab(winrm=True, **options) as lab:
            yield lab
            logs = {path.name: path.read_text() for path in lab.logs.glob("*.winrm.log")}
            assert {name: text for name, text in logs.items() if "Traceback" in text} == {}


def endpoint_processes(lab, node):
    """Return the endpoint's process and its PowerShell processes."""
    (record,) = Home.from_env(os.environ).lab(lab.name).endpoints_of(node)
    process = psutil.Process(record.pid)
    shells = []
    for child in process.children(recursive=True):
        with contextlib.suppress(psutil.NoSuchProcess):
            if child.name().lower().startswith(("pwsh", "powershell")) and is_alive(child):
                shells.append(child)
    return process, shells


def is_alive(process):
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


@contextlib.contextmanager
def pywinrm(endpoint, transport="ntlm", *, auth=None, https=False, **options):
    options = {
        "operation_timeout_sec": WAIT_TIMEOUT_S,
        "read_timeout_sec": WAIT_TIMEOUT_S + 10,
        **options,
    }
    options |= {"transport": transport, "proxy": None}
    options.setdefault("ca_trust_path", endpoint.ca_file if https else None)
    session = winrm.Session(
        endpoint.https_url if https else endpoint.url, auth or endpoint.auth, **options
    )
    try:
        yield session
    finally:
        session.protocol.transport.close_session()


def wsman(endpoint, auth="ntlm", **options):
    options.setdefault("ssl", False)
    options = {"operation_timeout": WAIT_TIMEOUT_S, "read_timeout": WAIT_TIMEOUT_S + 10, **options}
    return WSMan(
        endpoint.host,
        port=endpoint.port,
        username=endpoint.user,
        password=endpoint.password,
        auth=auth,
        encryption="never" if auth == "basic" else "always",
        **options,
    )


@contextlib.contextmanager
def runspace_pool(endpoint, auth="ntlm"):
    with wsman(endpoint, auth) as connection, RunspacePool(connection) as pool:
        yield pool


def invoke(pool, script, given=None):
    """Run a script that must write no error, and return its output."""
    pipeline = PowerShell(pool).add_script(script)
    pipeline.invoke(given)
    assert [str(error) for error in pipeline.streams.error] == []
    return pipeline.output

"""Every setting in the table reaches a real lab by each way in, and stays with its VM."""

import json

import pytest

from protocol.vm_settings.setting import When
from protocol.vm_settings.table import SETTINGS
from tests.live.cli import Cli
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.support.vm_settings import ACCEPTED, SWITCH, options

pytestmark = pytest.mark.live

TOPOLOGY = f"""\
name: settings
personality: "2016"
timing: {{delay: 250ms, threshold: 40}}
networks: {{lan: {{subnet: 10.0.1.0/24, gateway: true}}}}
nodes: {{node1: {{memory: 64MiB, switches: [{SWITCH}]}}}}
vms: {{declared: {json.dumps(ACCEPTED)}}}
"""
EXPORTED = {
    name: ACCEPTED[name] if setting.is_exported else setting.default
    for name, setting in SETTINGS.items()
}
FIXED = {
    name: ACCEPTED[name]
    for name, setting in SETTINGS.items()
    if setting.changes is When.AT_CREATION
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    lab = Cli(tmp_path_factory.mktemp("lab"), TOPOLOGY)
    try:
        start(lab)
        yield lab
    finally:
        lab.data("down", "--all", "--yes", apart=True)


def start(lab):
    lab.api = lab.data("up", str(lab.topology), apart=True)["api"]


def settings_of(lab, vm):
    row = lab.data("vm", "show", vm)
    return {name: row[setting.key] for name, setting in SETTINGS.items()}


def test_every_setting_survives_create_rename_export_import_resume_and_restore(lab, tmp_path):
    assert settings_of(lab, "declared") == ACCEPTED

    with_value = {name: value for name, value in ACCEPTED.items() if name != "compatible"}
    lab.data("vm", "create", "created", "--off", "--compatible", *options(with_value))
    assert settings_of(lab, "created") == ACCEPTED

    lab.data("vm", "rename", "created", "renamed")
    assert settings_of(lab, "renamed") == ACCEPTED

    lab.data("vm", "export", "renamed", str(tmp_path))
    lab.data("vm", "delete", "renamed")
    lab.data("vm", "import", str(tmp_path / "renamed"))
    assert settings_of(lab, "renamed") == EXPORTED

    lab.data("cluster", "backup", str(tmp_path / "backup"))
    others = {name: setting.default for name, setting in SETTINGS.items()} | {"memory": 1 << 20}
    others |= FIXED
    lab.data("vm", "set", "renamed", *options(others))
    lab.data("down", "--keep", apart=True)
    start(lab)
    assert (settings_of(lab, "declared"), settings_of(lab, "renamed")) == (ACCEPTED, others)

    lab.data("down", "--keep", apart=True)
    lab.data("cluster", "restore", str(tmp_path / "backup"), "--force", "--name", "settings")
    start(lab)
    assert (settings_of(lab, "declared"), settings_of(lab, "renamed")) == (ACCEPTED, EXPORTED)


@needs_pwsh
def test_powershell_changes_exports_and_imports_every_setting(lab, tmp_path):
    lab.data("vm", "create", "scripted", "--memory", "1MiB", "--off", "--no-ha", *options(FIXED))

    with PowerShell(lab.api, default_node="node1", drives=tmp_path / "c", environ=lab.env) as ps:
        ps(f"Set-VM scripted -Setting ('{json.dumps(ACCEPTED)}' | ConvertFrom-Json -AsHashtable)")
        assert settings_of(lab, "scripted") == ACCEPTED

        ps(f"Export-VM scripted -Path '{tmp_path}'; Remove-VM scripted -Force")
        ps(f"$null = Import-VM '{tmp_path}/scripted' -Copy")
        assert settings_of(lab, "scripted") == EXPORTED

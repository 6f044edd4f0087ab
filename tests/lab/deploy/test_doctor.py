"""hvlab doctor tries what it reports."""

import json
import os
import subprocess
import sys

import pytest

from lab.deploy.doctor import check_etcd, check_vhdx
from lab.deploy.etcd import find_executable
from tests.support.forked_commands import run_hvlab
from tests.support.needs import needs_program, skip_without_user_namespaces
from tests.support.pwsh import needs_pwsh
from windows.doctor import check_powershell, check_wsl

pytestmark = pytest.mark.live


@pytest.mark.parametrize(
    ("program", "check"), [("pwsh", check_powershell), ("qemu-img", check_vhdx)]
)
def test_installed_program_that_fails_is_reported_with_its_error(
    program, check, tmp_path, monkeypatch
):
    (tmp_path / program).write_text("#!/bin/sh\necho a library is missing >&2\nexit 1\n")
    (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.delenv("HVLAB_PWSH", raising=False)

    assert "a library is missing" in check().problem


@needs_pwsh
@pytest.mark.slow
def test_powershell_that_cannot_start_with_compiled_modules_is_reported(monkeypatch):
    assert check_powershell().problem is None

    monkeypatch.setenv("DOTNET_GCHeapHardLimit", "1")
    assert "trial cmdlet" in check_powershell().problem


def test_wsl_is_reported_with_the_allowed_programs():
    (check,) = check_wsl("6.6.87.2-microsoft-standard-WSL2", {"HVLAB_ALLOW_PROGRAMS": "clip.exe"})

    assert "under WSL" in check.detail
    assert "clip.exe" in check.detail


def test_wsl_with_another_kernel_is_known_by_its_variable():
    assert check_wsl("6.12.0", {"WSL_DISTRO_NAME": "Debian"})
    assert not check_wsl("6.12.0", {})


@needs_program("etcd", "etcd-server")
def test_etcd_is_the_one_that_a_lab_starts(monkeypatch):
    monkeypatch.setenv("PATH", "/nowhere")

    assert check_etcd().problem is None
    assert check_etcd().detail == find_executable()


@needs_program("qemu-img", "qemu-utils")
def test_qemu_img_converts_a_vhdx():
    assert check_vhdx().problem is None


@pytest.mark.slow
def test_user_namespace_whose_id_map_is_refused_is_reported():
    """Without CAP_SETFCAP, root may create a namespace but not map itself, as under AppArmor."""
    skip_without_user_namespaces()
    restricted = ["unshare", "--map-root-user", "setpriv", "--bounding-set=-setfcap"]
    code = "from lab.deploy.doctor import check_user_namespaces; print(check_user_namespaces())"

    check = subprocess.check_output([*restricted, sys.executable, "-c", code], text=True)

    assert "uid_map" in check
    assert "kernel.apparmor_restrict_unprivileged_userns" in check


def test_kvm_trial_fails_with_a_remedy_where_kvm_cannot_run(tmp_path):
    qemu = tmp_path / "qemu"
    qemu.write_text("#!/bin/sh\necho 'qemu: invalid accelerator kvm' >&2\nexit 1\n")
    qemu.chmod(0o755)

    done = run_hvlab("doctor", "--kvm", "--json", env={**os.environ, "HVLAB_QEMU": str(qemu)})

    (check,) = json.loads(done.stdout)["checks"]
    assert done.returncode == 1
    assert not check["available"]
    assert "tcg" in check["remedy"]

"""Finding and installing pwsh."""

import os
import subprocess
import sys

import pytest

from cli.errors import CliError
from lab.deploy.pwsh.cache import cache_folder
from lab.deploy.pwsh.install import (
    COMPLETE,
    OFFLINE,
    NoPowerShell,
    cached_prefix,
    find_pwsh,
    install,
)
from tests.support.needs import skip_without_user_namespaces
from tests.support.pwsh import needs_pwsh
from windows.pwsh.io.build import BASE
from windows.pwsh.io.launch import prepare


def program(path, text="#!/bin/sh\n"):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)
    return path


def test_variable_wins_over_the_path_and_the_path_over_a_complete_cache(tmp_path):
    environ = {"XDG_CACHE_HOME": str(tmp_path), "PATH": str(tmp_path / "bin")}
    cached = program(cached_prefix(environ) / "bin/pwsh")
    assert find_pwsh(environ) is None

    (cached_prefix(environ) / COMPLETE).touch()
    assert find_pwsh(environ) == cached

    on_path = program(tmp_path / "bin/pwsh")
    assert find_pwsh(environ) == on_path

    named = program(tmp_path / "mine")
    assert find_pwsh(environ | {"HVLAB_PWSH": str(named)}) == named


@pytest.mark.parametrize(
    ("version", "is_preferred"),
    [("7.4.6", False), ("7.5.1", True), ("7.6.6", True), ("7.7.0-preview.3", False)],
)
def test_untested_version_on_the_path_yields_only_to_the_cache(tmp_path, version, is_preferred):
    environ = {"XDG_CACHE_HOME": str(tmp_path), "PATH": str(tmp_path / "bin")}
    on_path = program(tmp_path / "bin/pwsh", f"#!/bin/sh\necho PowerShell {version}\n")
    assert find_pwsh(environ) == on_path

    cached = program(cached_prefix(environ) / "bin/pwsh")
    (cached_prefix(environ) / COMPLETE).touch()
    assert find_pwsh(environ) == (on_path if is_preferred else cached)
    assert find_pwsh(environ | {"HVLAB_PWSH": "pwsh"}) == on_path


@needs_pwsh
@pytest.mark.slow
def test_syntax_newer_than_csharp_12_does_not_compile(tmp_path):
    (tmp_path / "New.cs").write_text("class New { void Take(params List<int> numbers) { } }")
    compiler = [find_pwsh(), "-NoProfile", "-File", BASE / "Compile.ps1"]
    argv = [*compiler, tmp_path, tmp_path / "out/New.dll"]

    done = subprocess.run(argv, env=os.environ | OFFLINE, capture_output=True, text=True)

    assert done.returncode == 1
    assert "New.cs(1," in done.stderr


@pytest.mark.parametrize("text", [None, "#!/bin/sh\necho hello\n", "not a program"])
def test_invalid_pwsh_is_named_with_the_remedy(tmp_path, text):
    named = program(tmp_path / "mine", text) if text else tmp_path / "mine"
    environ = {"XDG_CACHE_HOME": str(tmp_path), "HVLAB_PWSH": str(named)}

    with pytest.raises(NoPowerShell) as caught:
        prepare("http://127.0.0.1:1", environ=environ)

    assert str(named) in str(caught.value)
    assert "HVLAB_PWSH" in str(caught.value)


def test_fallback_cache_must_be_private(tmp_path):
    environ = {"XDG_CACHE_HOME": "/dev/null", "TMPDIR": str(tmp_path)}
    fallback = cache_folder(environ)
    assert fallback.parent == tmp_path

    fallback.chmod(0o777)
    with pytest.raises(CliError, match="XDG_CACHE_HOME"):
        cache_folder(environ)


def test_without_a_network_it_says_what_to_install(tmp_path):
    skip_without_user_namespaces()
    argv = ["unshare", "-rn", sys.executable, "-m", "lab.deploy.pwsh.install", tmp_path / "prefix"]

    done = subprocess.run(argv, env=os.environ, capture_output=True, text=True, check=False)

    announcement, error = done.stderr.splitlines()
    assert done.returncode == 1
    assert "installing PowerShell" in announcement
    assert "install PowerShell 7.6" in error
    assert not (tmp_path / "prefix" / COMPLETE).exists()


def test_failed_download_in_the_image_gives_the_remedy_of_the_image(tmp_path):
    environ = {"HVLAB_CONDA_MIRROR": str(tmp_path), "HVLAB_PWSH_REMEDY": "build it again"}

    with pytest.raises(CliError, match="build it again"):
        install(tmp_path / "prefix", environ)

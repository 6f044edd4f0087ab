"""pyproject.toml lists the supported versions of Python, and the Dockerfile has the image's."""

import re
import subprocess
import tomllib

import pytest

from lab.containers.image import BASE_IMAGE
from protocol.io.packages import ROOT
from tests.support.pythons import NEWEST_PYTHON, OLDEST_PYTHON, SUPPORTED

(IMAGE_PYTHON,) = re.findall(r"BASE=python:([\d.]+)", (ROOT / "compose/Dockerfile").read_text())
FILES = ("README.md", "CONTRIBUTING.md", "docs/**/*.md", "compose/*.*", "compose/Dockerfile")


def mentions(pattern):
    paths = (path for files in FILES for path in ROOT.glob(files))
    return {match for path in paths for match in re.findall(pattern, path.read_text())}


def test_installers_and_linters_assume_the_oldest_version():
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())

    assert settings["project"]["requires-python"] == f">={OLDEST_PYTHON}"
    assert settings["tool"]["mypy"]["python_version"] == OLDEST_PYTHON
    assert settings["tool"]["ruff"]["target-version"] == f"py{OLDEST_PYTHON.replace('.', '')}"


def test_manual_promises_the_supported_range():
    assert mentions(r"Python (3\.\d+ to 3\.\d+)") == {f"{OLDEST_PYTHON} to {NEWEST_PYTHON}"}
    assert mentions(r"Python (3\.\d+) or newer") == {OLDEST_PYTHON}


def test_every_file_names_the_same_base_image():
    assert mentions(r"python:3[\w.-]+") == {BASE_IMAGE}
    assert IMAGE_PYTHON in SUPPORTED


@pytest.mark.live
def test_ci_runs_on_the_oldest_the_newest_and_the_image_version():
    steps = re.findall(r"^make (PY=\S+) (\S+)", (ROOT / ".ci/run").read_text(), re.MULTILINE)
    show = ["make", "--no-print-directory", "--eval", "show: ; @echo $(VERSION)", "show"]

    runs = [
        f"{target} on {subprocess.check_output([*show, choice], cwd=ROOT, text=True).strip()}"
        for choice, target in steps
    ]

    assert runs == [
        f"test-sample on {OLDEST_PYTHON}",
        f"test on {NEWEST_PYTHON}",
        f"test-extended on {IMAGE_PYTHON}",
    ]

"""The key of a set-up changes with all that its code refers to, and with nothing else."""

import importlib
import sys

import pytest

from hvlab._set_up.fingerprint import Fingerprint

MAIN_MODULE = "test_app"
PROJECT = {
    "test_app.py": """
import dataclasses, functools, os, pathlib
import helpers
from helpers import imported

MEMORY = "128MiB"
NAMES = {"db1", "db2"}
OPTIONS = {"env": {"MODE": "primary"}}
IMAGE = pathlib.Path(__file__).with_name("app.tar")
UNUSED = 1

@dataclasses.dataclass
class Settings:
    replicas: int

    def flags(self):
        return ["--fast"]

SETTINGS = Settings(2)

@functools.cache
def cached():
    return "cached text"

def recursive(count, port=5432):
    return count and recursive(count - 1)

def create(size):
    async def set_up(lab, retries):
        # A comment.
        import late
        await lab.create_vm("db", MEMORY, image=IMAGE, size=size, **OPTIONS)
        print([name + "-inner" for name in NAMES], os.environ.get("APP_MODE"))
        print(recursive(3), cached(), SETTINGS.flags(), helpers.used(), imported())

    return set_up

set_up = functools.partial(create("1GiB"), retries=7)

def test_it():
    assert "the test's own text"
""",
    "helpers.py": """
def used():
    return "of the module"

def imported():
    return "by name"

def other():
    return "not called"
""",
    "late.py": "",
    "app.tar": "",
}


@pytest.fixture
def fingerprint(tmp_path_factory, monkeypatch):
    """Return that of a new checkout of the project, with one text replaced."""

    def of_project(old="", new=""):
        folder = tmp_path_factory.mktemp("project")
        assert any(old in text for text in PROJECT.values())
        for name, text in PROJECT.items():
            (folder / name).write_text(text.replace(old, new))
        monkeypatch.syspath_prepend(folder)
        importlib.invalidate_caches()
        try:
            module = importlib.import_module(MAIN_MODULE)
            return Fingerprint(module.set_up, folder)
        finally:
            for name in (MAIN_MODULE, "helpers"):
                sys.modules.pop(name, None)

    return of_project


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ('"db",', '"web",'),
        ("lab.create_vm", "lab.delete_vm"),
        ("count - 1", "count + 1"),
        ("-inner", "-other"),
        ("128MiB", "256MiB"),
        ('"db2"', '"db3"'),
        ("primary", "replica"),
        ("app.tar", "other.tar"),
        ("Settings(2)", "Settings(3)"),
        ("--fast", "--slow"),
        ("cached text", "other text"),
        ("5432", "5433"),
        ("1GiB", "2GiB"),
        ("retries=7", "retries=8"),
        ("of the module", "edited"),
        ("by name", "edited"),
    ],
)
def test_edit_of_what_the_set_up_uses_changes_the_digest(fingerprint, old, new):
    assert fingerprint(old, new).digest != fingerprint().digest


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("", ""),
        ("# A comment.", "# Another comment,\n        # of two lines."),
        ("UNUSED = 1", "UNUSED = 2\n\n"),
        ("the test's own text", "edited"),
        ("not called", "edited"),
    ],
)
def test_other_edit_in_another_checkout_keeps_the_digest(fingerprint, old, new):
    assert fingerprint(old, new).digest == fingerprint().digest


def test_only_environment_variables_that_the_code_names_count(fingerprint, monkeypatch):
    before = fingerprint().digest

    monkeypatch.setenv("CI_JOB_ID", "17")
    assert fingerprint().digest == before
    monkeypatch.setenv("APP_MODE", "debug")
    assert fingerprint().digest != before


def test_named_files_and_modules_that_are_imported_later_are_listed(fingerprint):
    names = [file.rpartition("/")[2] for file in fingerprint().files]

    assert sorted(names) == ["app.tar", "late.py"]

"""The docstring of `lab` describes the folder as it is."""

import re
from pathlib import Path

import lab

ROOT = Path(__file__).parents[2]
LAB = ROOT / "lab"


def documented_groups():
    bullets = re.findall(r"^\* (\w+): (.*(?:\n  .*)*)", lab.__doc__, re.MULTILINE)
    return {title: re.findall(r"`([\w./]+)`", text) for title, text in bullets}


def is_entry_point(module):
    source = module.read_text()
    return "\ndef main(" in source or '__name__ == "__main__"' in source


def test_everything_but_the_entry_points_is_in_exactly_one_group():
    folders = [f"{file.parent.name}/" for file in LAB.glob("*/__init__.py")]
    modules = [file.name for file in LAB.glob("[a-z]*.py") if not is_entry_point(file)]

    documented = [name for names in documented_groups().values() for name in names]

    assert sorted(documented) == sorted(folders + modules)

"""The script that `hvlab rehearse example` rehearses. The wheel carries it."""

from dataclasses import replace
from pathlib import Path

from windows.rehearsal.subject import Subject, load_script

NAME = "example"
FILE = Path(__file__).with_name("patch.ps1")


def is_example(name: str) -> bool:
    """A script of the user's wins over the built-in name, but a folder does not."""
    return name == NAME and not Path(name).is_file()


def load_example(arguments: list[str]) -> Subject:
    return replace(load_script(str(FILE), arguments), name=NAME)


def listing(example: Subject) -> str:
    """Return the script with the line numbers to which its findings refer."""
    lines = [f"  {number}  {line}" for number, line in enumerate(example.lines, start=1)]
    return "\n".join([f"The example is this script, {FILE.name}:", *lines])

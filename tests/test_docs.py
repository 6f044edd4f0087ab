"""Checks the manual against the code: generated pages, tables, commands and paths.

`make manual` checks the links.
"""

import ast
import dataclasses
import importlib
import itertools
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

import cli.errors
from lab.__main__ import program
from lab.verify.checker import invariants, record
from tests.rigs.manual import command_reference, diagrams
from tests.support import api_tables, command_index

ROOT = Path(__file__).parent.parent
PACKAGES = (
    "agent",
    "cli",
    "console",
    "coordinator",
    "hvlab",
    "lab",
    "linux_image",
    "protocol",
    "san",
)
DOCS = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("compose/*.md")])
README = ROOT / "README.md"
INDEXES = (ROOT / "docs/README.md", ROOT / "docs/windows.md", ROOT / "docs/internals/README.md")
STATE_MACHINES = ROOT / "docs/internals/state-machines.md"
CHECKER = ROOT / "docs/internals/checker.md"
EXIT_CODES = ROOT / "docs/reference/exit-codes.md"
MESSAGES = ROOT / "docs/internals/messages.md"

FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def relative(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


def rows(text: str) -> Iterator[list[str]]:
    """Yield the cells of each table row."""
    for line in text.splitlines():
        if line.startswith("| "):
            yield [cell.strip() for cell in line.strip("|").split(" | ")]


def row_of(text: str, name: str) -> str:
    rows = [line for line in text.splitlines() if line.startswith(f"| `{name}` |")]
    assert len(rows) == 1, f"there are {len(rows)} rows for {name}"
    return rows[0]


@pytest.fixture(scope="module")
def root_command() -> Any:
    return typer.main.get_command(program())


# ---- Generated pages


def test_diagrams_are_up_to_date() -> None:
    text = STATE_MACHINES.read_text()

    assert text == diagrams.regenerate(text), "run make docs"


def test_every_diagram_is_shown() -> None:
    shown = [block[2] for block in diagrams.BLOCK.finditer(STATE_MACHINES.read_text())]

    assert sorted(shown) == sorted(diagrams.DIAGRAMS)


@pytest.mark.parametrize("page", api_tables.PAGES, ids=relative)
def test_tables_of_events_and_errors_are_up_to_date(page: Path) -> None:
    text = page.read_text()

    assert text == api_tables.regenerate(text), "run make docs"


def test_every_generated_table_is_shown() -> None:
    text = "".join(page.read_text() for page in api_tables.PAGES)

    shown = [block[2] for block in api_tables.BLOCK.finditer(text)]

    assert sorted(shown) == sorted(api_tables.TABLES)


def test_command_index_is_up_to_date() -> None:
    assert command_index.SUMMARIES.read_text() == command_index.summaries(), "run make docs"


@pytest.fixture(scope="module")
def command_page() -> str:
    return "\n\n".join(command_reference.command_blocks())


def test_examples_in_the_help_use_existing_commands_and_options(
    root_command, command_page, tmp_path
) -> None:
    page = tmp_path / "commands.md"
    page.write_text(command_page)

    assert arguments_of(page, "hvlab")
    assert_commands_exist(page, root_command)


def test_command_reference_has_every_spelling_but_the_internal_ones(
    root_command: Any, command_page: str
) -> None:
    internal = (
        "hvlab cache restore",
        "hvlab cache store",
        "hvlab complete-line",
        "hvlab console --listen-fd",
        "hvlab console --ready-fd",
        "hvlab fault arm --ready-fd",
        "hvlab power --late-service",
        "hvlab power --report-vacated",
    )
    sections = re.split(r"^#+ (?=hvlab )", command_page, flags=re.MULTILINE)[1:]

    def check(name: str, command: Any) -> None:
        matching = [text for text in sections if text.startswith(f"{name}\n")]
        if name in internal:
            assert not matching, name
            return
        (section,) = matching
        for parameter in command.params:
            for option in (*parameter.opts, *parameter.secondary_opts):
                if option.startswith("-"):
                    is_listed = re.search(rf"[` ]{option}[` ]", section) is not None
                    assert is_listed != (f"{name} {option}" in internal), f"{name} {option}"
        for word, child in getattr(command, "commands", {}).items():
            check(f"{name} {word}", child)

    for word, command in root_command.commands.items():
        check(f"hvlab {word}", command)


# ---- The source tree


def source_folders() -> set[Path]:
    return {path.parent for package in PACKAGES for path in (ROOT / package).rglob("*.py")}


def test_every_package_has_a_docstring() -> None:
    files = sorted(folder / "__init__.py" for folder in source_folders())

    missing = [
        relative(file)
        for file in files
        if not file.exists() or not ast.get_docstring(ast.parse(file.read_text()))
    ]

    assert not missing


def test_cited_tests_exist() -> None:
    missing = []
    for path in DOCS:
        for file, name in re.findall(r"`(tests/[\w/]+\.py)::(\w+)`", path.read_text()):
            source = ROOT / file
            if not source.exists() or not re.search(rf"def {name}\(", source.read_text()):
                missing.append(f"{relative(path)}: {file}::{name}")

    assert not missing


def test_cited_source_files_exist() -> None:
    pattern = rf"`((?:{'|'.join(PACKAGES)}|tests)/[\w/]+\.py)`"

    missing = [
        f"{relative(path)}: {file}"
        for path in DOCS
        for file in re.findall(pattern, path.read_text())
        if not (ROOT / file).exists()
    ]

    assert not missing


# ---- messages.md


def test_limit_table_matches_the_constants() -> None:
    checked = 0
    for name, value, *_ in (row for row in rows(MESSAGES.read_text()) if len(row) == 3):
        match = re.fullmatch(r"`([a-z_.]+)\.([A-Z_]+)`", name)
        if match is not None:
            constant = getattr(importlib.import_module(match[1]), match[2])
            assert value == str(constant), name
            checked += 1

    assert checked > 10


# ---- checker.md


@pytest.mark.parametrize("kind", record.LINES, ids=lambda kind: str(kind.what))
def test_record_line_has_a_row_with_its_fields(kind: type[record.Line]) -> None:
    row = row_of(CHECKER.read_text(), kind.what)

    missing = [
        field.name
        for field in dataclasses.fields(kind)
        if field.name not in ("at", "number") and f"`{field.name}`" not in row
    ]

    assert not missing


def test_checker_page_names_every_checked_invariant() -> None:
    text = CHECKER.read_text()

    assert not [
        invariant.id
        for invariant in invariants.INVARIANTS
        if not re.search(rf"\b{invariant.id}\b", text)
    ]


# ---- Commands in the text

# Only the changelog may name these.
REMOVED_COMMANDS = ("sim ", "chaos --storage ", "bench --list-all ", "bench links ", "bench goals ")


def shell_lines(path: Path) -> Iterator[str]:
    """Yield the lines of a page's `sh` blocks, and its inline `hvlab` and `make` commands."""
    text = path.read_text()
    for language, block in FENCE.findall(text):
        if language == "sh":
            yield from block.replace("\\\n", " ").splitlines()
    yield from re.findall(r"`((?:hvlab|make) [^`]+)`", FENCE.sub("", text))


def arguments_of(path: Path, name: str) -> list[list[str]]:
    """Return the arguments of each call of the program `name` on a page."""
    calls = (line for line in shell_lines(path) if line.lstrip().startswith(f"{name} "))
    return [shlex.split(line, comments=True)[1:] for line in calls]


@pytest.mark.parametrize("path", DOCS, ids=relative)
def test_make_targets_exist(path: Path) -> None:
    targets = re.findall(r"^([a-z-]+):.*##", (ROOT / "Makefile").read_text(), re.MULTILINE)

    named = {
        word for fragments in arguments_of(path, "make") for word in fragments if "=" not in word
    }

    assert sorted(named - set(targets)) == []


@pytest.mark.parametrize("path", DOCS, ids=relative)
def test_hvlab_commands_and_options_exist(path: Path, root_command: Any) -> None:
    assert_commands_exist(path, root_command)


def assert_commands_exist(path: Path, root_command: Any) -> None:
    for args in arguments_of(path, "hvlab"):
        if path.name == "CHANGELOG.md" and f"{' '.join(args)} ".startswith(REMOVED_COMMANDS):
            continue
        command: Any = root_command
        rest = args[2:] if args[0] == "--cluster" else list(args)
        while (
            rest
            and (known := getattr(command, "commands", None))
            and rest[0] not in ("COMMAND", "[OPTIONS]")
            and not rest[0].startswith("--")  # an option of the command group
        ):
            name = rest.pop(0)
            assert name in known, f"hvlab {' '.join(args)}"
            command = known[name]
        options = {name for param in command.params for name in param.opts + param.secondary_opts}
        for word in itertools.takewhile("--".__ne__, rest):  # the rest is another program's
            if word.startswith("--"):
                assert word in {*options, "--help"}, f"hvlab {' '.join(args)}"


def test_exit_codes_match_the_cli() -> None:
    documented = [cells for cells in rows(EXIT_CODES.read_text()) if cells[0].isdigit()]

    actual = re.findall(r"^\d  .*$", cli.errors.__doc__ or "", re.MULTILINE)

    assert [f"{code}  {meaning}" for code, meaning in documented] == actual


def test_readme_says_what_is_real_and_what_is_emulated() -> None:
    text = README.read_text()

    assert "**Real:**" in text
    assert "**Emulated:**" in text


def test_readme_has_the_headline_figures_of_the_benchmarks_page() -> None:
    def table_under(heading: str, path: Path) -> list[list[str]]:
        section = path.read_text().split(f"\n## {heading}\n")[1]
        return list(rows(section.partition("\n## ")[0]))

    figures = table_under("Headline figures", ROOT / "docs/reference/benchmarks.md")

    assert figures
    assert table_under("Performance", README) == figures


# ---- The indexes


def linked_files(path: Path) -> Iterator[Path]:
    for link in re.findall(r"\]\(([^)#:\s]+)[#)]", path.read_text()):
        yield (path.parent / link).resolve()


def test_indexes_list_every_page() -> None:
    listed = {target for index in INDEXES for target in linked_files(index)}

    missing = [relative(path) for path in ROOT.glob("docs/**/*.md") if path.resolve() not in listed]

    assert not missing


def test_pages_to_read_first_take_an_hour() -> None:
    section = INDEXES[0].read_text().split("\n## Read first\n")[1].partition("\n## ")[0]
    pages = [INDEXES[0].parent / link for link in re.findall(r"\]\(([^)]+)\)", section)]

    assert README in [page.resolve() for page in pages]
    assert sum(len(page.read_text().split()) for page in pages) <= 12_000

"""Repository rules. Each is checked on the repository and on examples that it must reject."""

import ast
import functools
import importlib.metadata
import re
import sys
import tomllib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.support.source_files import GENERATED, normalized_name

ROOT = Path(__file__).parent.parent

MAY_IMPORT = {
    "protocol": set[str](),
    "linux_image": {"protocol"},
    "agent": {"protocol", "linux_image"},
    "coordinator": {"protocol"},
    "san": {"protocol"},
    "cli": {"protocol", "linux_image"},
    "console": {"protocol", "cli"},
    "hvlab": set[str](),
    "lab": {"protocol", "linux_image", "agent", "coordinator", "san", "cli", "console"},
    "windows": {"protocol", "linux_image", "agent", "coordinator", "san", "cli", "console", "lab"},
}
# The one entry point that imports `windows`. `lab/commands/program.py` loads its commands by name.
DOCTOR_ENTRY_POINT = Path("lab/doctor.py")
PURE = ("protocol", "linux_image", "agent", "coordinator", "san", "cli", "windows/pwsh")
# The rest of the console is a web server.
PURE_IN_CONSOLE = ("console/model", "console/views")
IO_MODULES = {
    *("asyncio", "socket", "subprocess", "time", "random", "os", "logging", "aiohttp", "signal"),
    *("threading", "select", "mmap", "fcntl", "ctypes", "structlog", "uvloop"),
    *("aiosqlite", "sqlite3"),
}
# With these an agent would start in 210 ms instead of 60 and use megabytes more memory.
TOO_HEAVY_FOR_AGENT = {"aiohttp", "pydantic", "rich", "structlog"}
# The public package imports `protocol` only here, because a user may have a package of that name.
SHARED_NAMES = Path("hvlab/_shared/names.py")
# The `hvlab` command starts here. It is the only other import that the public package may make.
ENTRY_POINT = (Path("hvlab/_root.py"), "lab.start.main")
# It loads the Compose test only in a checkout.
COMPOSE_TEST_ENTRY_POINT = Path("lab/containers/__main__.py")
# Tests of the virtual clock must sleep. All other tests wait for an event, or poll for a condition.
MAY_SLEEP = {"tests/support/test_virtual_time.py", "tests/support/polling.py"}
# It runs the tests of the store's contract again, on etcd.
MAY_IMPORT_TESTS = {"tests/coordinator/store/io/test_etcd.py"}
# pytest loads the plugin, and a benchmark says which package it lacks.
PYTEST_PLUGIN = (
    "hvlab/plugin.py",
    "hvlab/_plugin/failed_set_up.py",
    "hvlab/_plugin/fixtures.py",
    "hvlab/_plugin/lab_uses.py",
    "hvlab/_plugin/own_network.py",
    "hvlab/_plugin/verdicts.py",
    "hvlab/_plugin/hook_wrapper.py",
)
MAY_IMPORT_EXTRAS = ("tests", "lab/bench/experiment/qemu", *PYTEST_PLUGIN)
# Debian's Python has these, but builds for an old C library, such as conda-forge's, do not.
BUILD_DEPENDENT_NAME = re.compile(
    r"os\.(memfd_create|MFD_\w+|pidfd_open|P_PIDFD|RWF_\w+|copy_file_range)"
    r"|signal\.pidfd_send_signal|fcntl\.F_\w*SEAL\w*|mmap\.MADV_FREE|select\.EPOLLEXCLUSIVE"
    r"|socket\.(TCP_NOTSENT_LOWAT|SO_INCOMING_CPU|IPPROTO_MPTCP)"
)
MESSAGE_TEXT = re.compile(r"(reason|problem|\.(message|text|description)|^str\((exc|error)\))$")
# These translate the texts of released versions, of etcd and of OpenSSL.
MAY_SEARCH_MESSAGES = {
    "protocol/failure_causes.py",
    "protocol/io/tls.py",
    "coordinator/history/io/compaction.py",
    "coordinator/io/api/tls_listener.py",
    "coordinator/store/io/etcd_gateway.py",
    "coordinator/store/upgrade.py",
}
COMMAND_START = re.compile(r"hvlab((?: -{0,2}[a-z][\w-]*)+) $")
# These tell a sentence about hvlab from a command.
PROSE_WORDS = {"adds", "and", "cannot", "exited", "has", "lists", "reads", "runs", "supports"}
# Their values are constants, numbers, or several words that are quoted already.
MAY_FORMAT_COMMANDS = {
    "cli/commands/vm/drives.py",
    "lab/bench/experiment/arranging.py",
    "lab/commands/demo/linux.py",
    "lab/console_host/lab_faults.py",
    "lab/verify/chaos/campaign.py",
}
VAGUE_NAMES = {"one", "found", "told"}
ASSERTION_NAME = re.compile(r"(assert|check|expect|raises|warns|deprecated_call|fail)(_|$)")
LOCK_FILE = re.compile(r".*[.-]lock(\.\w+)?")
# A URL, or the user@host:path form of git.
ADDRESS = re.compile(r"://|\w@[\w.-]+:")


def files(root: Path) -> Iterator[Path]:
    """Yield all files under `root`, except caches and build products."""
    for path in sorted(root.iterdir()):
        if GENERATED.fullmatch(path.name):
            continue
        if path.is_dir():
            yield from files(path)
        elif path.is_file():
            yield path


@dataclass(frozen=True)
class Module:
    """A parsed Python file: its path relative to the root, and all its AST nodes."""

    path: Path
    nodes: list[ast.AST]

    @property
    def package(self) -> str:
        return self.path.parts[0]

    @property
    def is_test(self) -> bool:
        """The rigs are programs, and follow the rules of source."""
        if self.path.is_relative_to("tests/rigs"):
            return self.path.is_relative_to("tests/rigs/tests")
        return self.package == "tests"


def modules(root: Path) -> Iterator[Module]:
    """Parse all source and test modules."""
    for folder in (*MAY_IMPORT, "tests"):
        if (root / folder).is_dir():
            for path in files(root / folder):
                if path.suffix == ".py":
                    nodes = [*ast.walk(ast.parse(path.read_text(), path))]
                    yield Module(path.relative_to(root), nodes)


def imports(module: Module) -> set[str]:
    """Return the dotted names that a module imports, including relative and dynamic imports."""
    path, imported = module.path, set[str]()
    for node in module.nodes:
        match node:
            case ast.Import(names):
                imported |= {name.name for name in names}
            case ast.ImportFrom(source, names, level):
                here = path.parts[: -level or None] if level else ()
                start = [*here, *([source] if source else [])]
                imported |= {".".join([*start, name.name]) for name in names}
            case ast.Call(ast.Name("__import__") | ast.Attribute(attr="import_module"), args):
                imported |= {str(arg.value) for arg in args[:1] if isinstance(arg, ast.Constant)}
    return imported


def is_in_pure_package(path: Path) -> bool:
    return any(map(path.is_relative_to, PURE))


def forbidden_imports(module: Module) -> Iterator[str]:
    """Packages follow MAY_IMPORT, and only `io/` and `__main__.py` import I/O modules."""
    path, package = module.path, module.package
    if package not in MAY_IMPORT:
        return
    forbidden = {*MAY_IMPORT, "tests"} - MAY_IMPORT[package] - {package}
    if path == COMPOSE_TEST_ENTRY_POINT:
        forbidden -= {"tests"}
    if path == DOCTOR_ENTRY_POINT:
        forbidden -= {"windows"}
    if path == SHARED_NAMES:
        forbidden -= {"protocol"}
    pure = is_in_pure_package(path) and "io" not in path.parts and path.name != "__main__.py"
    if any(path.is_relative_to(folder) for folder in PURE_IN_CONSOLE):
        pure = True
        forbidden |= {"nicegui"}
    if pure:
        forbidden |= IO_MODULES
    if package in {"agent", "protocol", "linux_image"}:
        forbidden |= TOO_HEAVY_FOR_AGENT
    for name in sorted(imports(module)):
        if (path, name) == ENTRY_POINT:
            continue
        top, *rest = name.split(".")
        if top in forbidden or (pure and is_in_pure_package(Path(top, *rest)) and "io" in rest):
            yield f"{path} must not import {name}"


def checker_imports(module: Module) -> Iterator[str]:
    """The record checker is independent of the code that it checks, and does no I/O.

    The table of what faults may do counts as a part of it. The events' ids are public constants,
    and the limit on the depth of JSON is that of all input.
    """
    if not any(map(module.path.is_relative_to, ("lab/verify/checker", "lab/faults/impact.py"))):
        return
    for name in sorted(imports(module)):
        if f"{name}.".startswith(("protocol.event_ids.", "protocol.json_text.")):
            continue
        if name.split(".")[0] in (MAY_IMPORT.keys() - {"lab"}) | IO_MODULES or (
            name.startswith("lab.")
            and not f"{name}.".startswith(("lab.verify.checker.", "lab.faults.impact."))
        ):
            yield f"{module.path} must not import {name}"


def build_dependent_names(module: Module) -> Iterator[str]:
    """A module uses what only some builds of Python have only if it asks `hasattr` for it."""
    used, guarded = imports(module), set[str]()
    for node in module.nodes:
        match node:
            case ast.Attribute(ast.Name(owner), name):
                used.add(f"{owner}.{name}")
            case ast.Call(ast.Name("hasattr"), [ast.Name(owner), ast.Constant(str(name))]):
                guarded.add(f"{owner}.{name}")
    for name in sorted(filter(BUILD_DEPENDENT_NAME.fullmatch, used - guarded)):
        yield f"{module.path} uses {name}, which some Pythons lack: see protocol/io/kernel.py"


def called(call: ast.Call) -> str:
    """Return the unqualified name of the called function: `sleep` for `asyncio.sleep(0)`."""
    match call.func:
        case ast.Name(name) | ast.Attribute(attr=name):
            return name
    return ""


def sleeps(module: Module) -> Iterator[ast.Call]:
    """Yield calls of time.sleep and asyncio.sleep under any alias, except `sleep(0)`."""
    names = set[str]()
    for node in module.nodes:
        if isinstance(node, ast.Import):
            names |= {
                f"{name.asname or name.name}.sleep"
                for name in node.names
                if name.name in {"time", "asyncio"}
            }
        elif isinstance(node, ast.ImportFrom) and node.module in {"time", "asyncio"}:
            names |= {name.asname or name.name for name in node.names if name.name == "sleep"}
    short_names = {name.rpartition(".")[2] for name in names}
    for node in module.nodes if names else ():
        if (
            isinstance(node, ast.Call)
            and called(node) in short_names
            and ast.unparse(node.func) in names
            and [ast.unparse(arg) for arg in node.args] != ["0"]
        ):
            yield node


def sleeps_and_mocks(module: Module) -> Iterator[str]:
    """Tests use no mocks and do not sleep."""
    if not module.is_test:
        return
    words = {word for name in imports(module) for word in name.split(".")}
    words |= {node.arg for node in module.nodes if isinstance(node, ast.arg)}
    if {"mock", "mocker"} & words:
        yield f"{module.path} uses a mock"
    if module.path.as_posix() not in MAY_SLEEP:
        yield from (f"{module.path}:{call.lineno} sleeps" for call in sleeps(module))


@functools.cache
def declared_modules(*extras: str) -> set[str]:
    """Return the top-level modules of hvlab's dependencies, with those of these extras."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    optional = [line for extra in extras for line in project["optional-dependencies"][extra]]
    declared = set(map(normalized_name, [*project["dependencies"], *optional]))
    return {
        module
        for module, distributions in importlib.metadata.packages_distributions().items()
        if declared.intersection(map(normalized_name, distributions))
    }


def undeclared_imports(module: Module) -> Iterator[str]:
    """Users get what pyproject.toml declares, and not the lock file."""
    has_extras = any(module.path.is_relative_to(path) for path in MAY_IMPORT_EXTRAS)
    declared = declared_modules("dev", "bench") if has_extras else declared_modules()
    known = {*declared, *sys.stdlib_module_names, *MAY_IMPORT, "tests", "_typeshed", "atheris"}
    for name in sorted({name.partition(".")[0] for name in imports(module)} - known):
        yield f"{module.path} imports {name}: declare it in pyproject.toml"


def imported_tests(module: Module) -> Iterator[str]:
    """What tests share is in a module without tests, so that a test file can move or go."""
    if not module.is_test or module.path.as_posix() in MAY_IMPORT_TESTS:
        return
    for name in imports(module):
        if name.startswith("tests.") and ".test_" in name:
            yield f"{module.path} imports {name}: move it to tests/support"


def asserts(function: ast.AST, checkers: set[str]) -> bool:
    """Return whether the function contains a check. Asserting a true constant does not count."""
    for node in ast.walk(function):
        match node:
            case ast.Assert(test):
                constant = isinstance(test, ast.Constant) and test.value
                if not constant:
                    return True
            case ast.Call():
                name = called(node)
                if ASSERTION_NAME.match(name) or name in checkers:
                    return True
    return False


def missing_assertions(module: Module) -> Iterator[str]:
    """Every test asserts something, directly or through a function in the same file."""
    if not module.is_test:
        return
    functions = [
        node for node in module.nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    checkers = {node.name for node in functions if asserts(node, set())}
    for node in functions:
        if node.name.startswith("test") and not asserts(node, checkers):
            yield f"{module.path}: {node.name} asserts nothing"


def searched_messages(module: Module) -> Iterator[str]:
    """The cluster's programs decide on codes, never on a part of a message."""
    if not is_in_pure_package(module.path) or module.path.as_posix() in MAY_SEARCH_MESSAGES:
        return
    for node in module.nodes:
        match node:
            case ast.Compare(_, [ast.In() | ast.NotIn()], [text]) | ast.Call(
                ast.Attribute(text, "startswith" | "endswith" | "find")
            ) if MESSAGE_TEXT.search(ast.unparse(text)):
                yield f"{module.path}:{node.lineno} searches a message: add a code or a field"


def vague_names(module: Module) -> Iterator[str]:
    """A variable's name says what it holds. Fields are exempt, because they can be JSON keys."""
    if module.is_test:
        return
    fields = set[ast.AST]()
    for node in module.nodes:
        match node:
            case ast.ClassDef(body=body):  # a class comes before its fields in `nodes`
                fields |= {line.target for line in body if isinstance(line, ast.AnnAssign)}
            case ast.Name(name, ast.Store()) | ast.arg(name) | ast.MatchAs(name=name):
                if name in VAGUE_NAMES and node not in fields:
                    yield f"{module.path}:{node.lineno} name `{name}` for what it holds"


def markup_readers(module: Module) -> Iterator[str]:
    """Rich reads `[old]` as markup and `:zap:` as an emoji, unless it is told not to."""
    if module.is_test:
        return
    for node in module.nodes:
        match node:
            case ast.Call(ast.Name(name) | ast.Attribute(_, name), _, keywords):
                place = f"{module.path}:{node.lineno}"
                if name in ("Console", "from_markup"):
                    yield f"{place} reads text as markup: use cli.io.terminal"
                elif name == "TextColumn" and "markup=False" not in map(ast.unparse, keywords):
                    yield f"{place} reads text as markup: pass markup=False"


def addresses_in_locks(root: Path) -> list[str]:
    """Lock files contain no address: each machine configures its own package index."""
    return [
        f"{path.relative_to(root)}:{number} contains an address"
        for path in files(root)
        if LOCK_FILE.fullmatch(path.name)
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if ADDRESS.search(line)
    ]


def loose_pins(root: Path) -> list[str]:
    """The lock files pin every package with a hash and set no pip options."""
    problems = []
    for lock in sorted(root.glob("requirements*.lock")):
        for line in lock.read_text().replace("\\\n", " ").splitlines():
            if line.startswith("-"):
                problems.append(f"{lock.name} sets an option: {line[:60]}")
            elif not re.match(r"[a-z0-9-]+==[\w.!]+ .*--hash=sha256:[0-9a-f]{64}", line):
                problems.append(f"{lock.name} does not pin with a hash: {line[:60]}")
    return problems


def undocumented(root: Path) -> list[str]:
    """Each dependency is pinned and in dependencies.md, and each package in architecture.md."""
    problems = []
    project = tomllib.loads((root / "pyproject.toml").read_text())["project"]
    groups = {"": project["dependencies"], **project["optional-dependencies"]}
    rows = (root / "docs/internals/dependencies.md").read_text()
    for extra, wanted in groups.items():
        has_own_lock = extra in ("fuzz", "manual")
        lock = root / (f"requirements-{extra}.lock" if has_own_lock else "requirements.lock")
        for name in map(normalized_name, wanted):
            if not re.search(rf"^\| {name} \|", rows, re.MULTILINE):
                problems.append(f"dependencies.md has no row for {name}")
            elif not re.search(rf"^{name}==", lock.read_text(), re.MULTILINE):
                problems.append(f"{lock.name} does not pin {name}")
    architecture = (root / "docs/internals/architecture.md").read_text()
    for package in MAY_IMPORT:
        if f"{package}/" not in architecture:
            problems.append(f"architecture.md does not mention {package}/")
    return problems


def unquoted_advice(module: Module) -> Iterator[str]:
    """A message puts a value into a command only with `advise`, which quotes it."""
    if module.is_test or module.path.as_posix() in MAY_FORMAT_COMMANDS:
        return
    for node in module.nodes:
        for part in node.values[:-1] if isinstance(node, ast.JoinedStr) else ():
            command = isinstance(part, ast.Constant) and COMMAND_START.search(str(part.value))
            if command and PROSE_WORDS.isdisjoint(command[1].split()):
                yield f"{module.path}:{node.lineno} formats hvlab{command[1]}: use advise()"


MODULE_RULES = (
    forbidden_imports,
    checker_imports,
    build_dependent_names,
    sleeps_and_mocks,
    undeclared_imports,
    imported_tests,
    missing_assertions,
    searched_messages,
    vague_names,
    markup_readers,
    unquoted_advice,
)
REPOSITORY_RULES = (addresses_in_locks, loose_pins, undocumented)
RULES = (*MODULE_RULES, *REPOSITORY_RULES)
Rule = Callable[[Any], Iterable[str]]
"""Takes a Module or the repository root, and returns one message per violation."""


@functools.cache
def module_violations(root: Path) -> dict[Rule, list[str]]:
    """Apply all module rules in one pass, because parsing takes most of the time."""
    problems: dict[Rule, list[str]] = {rule: [] for rule in MODULE_RULES}
    for module in modules(root):
        for rule in MODULE_RULES:
            problems[rule] += rule(module)
    return problems


def violations(rule: Rule, root: Path) -> list[str]:
    return module_violations(root)[rule] if rule in MODULE_RULES else [*rule(root)]


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.__name__)
def test_repository_follows_rule(rule: Rule) -> None:
    problems = violations(rule, ROOT)

    assert not problems, "\n".join(problems)


INVALID_EXAMPLES: list[tuple[Rule, str, str]] = [
    (undeclared_imports, "console/server/app.py", "import socketio"),
    (undeclared_imports, "lab/deploy/cluster.py", "from requests import get"),
    (undeclared_imports, "lab/bench/experiment/design.py", "import pytest"),
    (forbidden_imports, "agent/membership/lease.py", "import coordinator.quorum.majority"),
    (forbidden_imports, "agent/membership/lease.py", "from coordinator import quorum"),
    (forbidden_imports, "agent/io/driver.py", "import lab"),
    (forbidden_imports, "lab/commands/bench.py", "from tests.rigs import sim"),
    (forbidden_imports, "agent/io/driver.py", "def f():\n    import pydantic"),
    (forbidden_imports, "protocol/io/link.py", "import aiohttp.web"),
    (forbidden_imports, "cli/__main__.py", "import importlib\nimportlib.import_module('lab')"),
    (forbidden_imports, "console/server/app.py", "import lab.process.home"),
    (forbidden_imports, "console/model/menus.py", "from nicegui import ui"),
    (forbidden_imports, "console/views/vms.py", "from cli.io.client import Client"),
    (forbidden_imports, "hvlab/plugin.py", "from lab.start import main"),
    (forbidden_imports, "hvlab/_root.py", "import lab.process.home"),
    (forbidden_imports, "hvlab/client.py", "import protocol.names"),
    (forbidden_imports, "coordinator/core.py", "import time"),
    (forbidden_imports, "coordinator/core.py", "from os import environ"),
    (forbidden_imports, "coordinator/core.py", "from .io import store"),
    (forbidden_imports, "coordinator/core.py", "from coordinator.io.store import Store"),
    (forbidden_imports, "coordinator/plan/core.py", "from ..io import store"),
    (checker_imports, "lab/verify/checker/copies.py", "from agent.vm.holds import may_run"),
    (checker_imports, "lab/verify/checker/copies.py", "from lab.verify.simulation import checker"),
    (checker_imports, "lab/verify/checker/copies.py", "from protocol.names import Hold"),
    (checker_imports, "lab/verify/checker/copies.py", "import time"),
    (checker_imports, "lab/verify/checker/copies.py", "from lab.faults import live"),
    (checker_imports, "lab/faults/impact.py", "from lab.faults import live"),
    (forbidden_imports, "lab/faults/live.py", "from windows import whatif"),
    (forbidden_imports, "cli/io/runner.py", "import windows.pwsh.options"),
    (forbidden_imports, "windows/pwsh/options.py", "import subprocess"),
    (forbidden_imports, "windows/pwsh/options.py", "from windows.pwsh.io import build"),
    (imported_tests, "tests/test_a.py", "from tests.test_b import helper"),
    (build_dependent_names, "cli/io/shell.py", "import os\nos.memfd_create('request')"),
    (build_dependent_names, "lab/kill.py", "from signal import pidfd_send_signal"),
    (build_dependent_names, "san/io/file.py", "hasattr(os, 'RWF_DSYNC') and os.RWF_NOWAIT"),
    (sleeps_and_mocks, "tests/test_x.py", "from unittest import mock"),
    (sleeps_and_mocks, "tests/test_x.py", "from unittest.mock import patch"),
    (sleeps_and_mocks, "tests/test_x.py", "def test_x(mocker): ..."),
    (sleeps_and_mocks, "tests/test_x.py", "import time\ntime.sleep(1)"),
    (sleeps_and_mocks, "tests/test_x.py", "from asyncio import sleep as wait\nwait(0.1)"),
    (missing_assertions, "tests/test_x.py", "def test_x():\n    print('fine')"),
    (missing_assertions, "tests/test_x.py", "async def test_x():\n    assert True"),
    (missing_assertions, "tests/test_x.py", "def test_x():\n    failures()\n    verify(2)"),
    (searched_messages, "coordinator/core.py", "is_full = 'no space' in report.reason"),
    (searched_messages, "agent/core.py", "is_full = str(error).startswith(NO_SPACE)"),
    (unquoted_advice, "coordinator/core.py", "text = f'run hvlab vm start {vm} first'"),
    (vague_names, "agent/core.py", "names = [one.name for one in vms]"),
    (vague_names, "lab/process/home.py", "def f():\n    found: list[str] = []"),
    (vague_names, "cli/results.py", "def f(told): ..."),
    (markup_readers, "lab/commands/labs.py", "console = rich.console.Console()"),
    (markup_readers, "cli/render/progress.py", "column = TextColumn('{task.description}')"),
    (addresses_in_locks, "requirements.lock", "rich @ https://example.org/rich.whl"),
    (addresses_in_locks, "requirements.lock", "# from file:///wheels"),
    (addresses_in_locks, "tools/uv.lock", 'source = "git@example.org:rich.git"'),
    (addresses_in_locks, "web/package-lock.json", '{"resolved": "https://example.org/a.tgz"}'),
    (loose_pins, "requirements.lock", "rich>=15"),
    (loose_pins, "requirements.lock", "rich==15.0.0"),
    (loose_pins, "requirements.lock", "--no-binary rich"),
]


@pytest.mark.parametrize(("rule", "name", "text"), INVALID_EXAMPLES)
def test_invalid_example_is_rejected(rule: Rule, name: str, text: str, tmp_path: Path) -> None:
    path = tmp_path / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)

    assert len(violations(rule, tmp_path)) == 1


VALID_EXAMPLES = {
    "agent/core.py": "import enum, io\nfrom protocol.names import Hold\nfrom . import holds",
    "agent/io/driver.py": "import asyncio, time\nfrom agent.io import pages\nimport protocol.io",
    "coordinator/__main__.py": "import os\nfrom coordinator.io import driver",
    "lab/demo.py": "import time, agent, coordinator, cli",
    "lab/verify/checker/copies.py": "import json, pydantic\nfrom lab.verify.checker import record",
    "tests/test_x.py": "import asyncio\nasync def test_x():\n    await asyncio.sleep(0)\n"
    "    check_wave()\ndef test_y():\n    with pytest.raises(ValueError): f()",
    "san/io/file.py": "os.RWF_DSYNC if hasattr(os, 'RWF_DSYNC') else kernel.memfd_create",
    "lab/report.py": "class Report:\n    found: int\ncount = Report(found=1).found",
    "notes.md": "see https://example.org",
    "requirements.lock": f"rich==15.0.0 \\\n    --hash=sha256:{'0' * 64}\n",
}


@pytest.mark.parametrize("rule", RULES[:-1], ids=lambda rule: rule.__name__)
def test_valid_examples_are_accepted(rule: Rule, tmp_path: Path) -> None:
    for name, text in VALID_EXAMPLES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    assert violations(rule, tmp_path) == []


def test_undocumented_or_unpinned_dependency_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "docs/internals").mkdir(parents=True)
    (tmp_path / "pyproject.toml").write_text(
        '[project]\ndependencies = ["rich>=15", "Typer"]\n'
        '[project.optional-dependencies]\ndev = ["ruff"]\n'
    )
    (tmp_path / "requirements.lock").write_text("rich==15.0.1 \\\nruff==0.17.6 \\\n")
    (tmp_path / "docs/internals/dependencies.md").write_text("| rich | tables |\n| typer | CLI |\n")
    (tmp_path / "docs/internals/architecture.md").write_text(
        "protocol/ linux_image/ agent/ coordinator/ hvlab/ lab/"
    )

    assert undocumented(tmp_path) == [
        "requirements.lock does not pin typer",
        "dependencies.md has no row for ruff",
        "architecture.md does not mention san/",
        "architecture.md does not mention cli/",
        "architecture.md does not mention console/",
        "architecture.md does not mention windows/",
    ]

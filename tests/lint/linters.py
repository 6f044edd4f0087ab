"""Lints C#, JavaScript and shell for `make check`, except the files of `older_files.txt`.

C# also has a line limit and null checks, except in the files of `older_csharp_style.txt`.

A linter is installed from conda-forge into the user's cache when a file first needs it.
`python -m tests.lint.linters --install` installs Biome and ShellCheck in advance.
"""

import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from cli.errors import CliError
from lab.deploy.pwsh import download
from lab.deploy.pwsh.cache import cache_folder, locked
from lab.deploy.pwsh.install import CHANNEL, COMPLETE, OFFLINE, require_pwsh
from protocol.io.packages import ROOT
from tests.support.other_versions import run_with_retries
from tests.support.source_files import GENERATED
from windows.pwsh.io.build import COMPILER_SETTINGS

VERSIONS = {"biome": "2.4.10", "shellcheck": "0.11.0"}
CACHE = cache_folder(os.environ)
OLDER_FILES = Path(__file__).with_name("older_files.txt")
OLDER_CSHARP_STYLE = Path(__file__).with_name("older_csharp_style.txt")
STRICT_BUILD = Path(__file__).with_name("StrictBuild.ps1")
CSHARP_COLUMNS_MAX = 120
NULLABLE = "#nullable enable"
NULLABLE_OFF = re.compile(
    r"\s*#\s*(nullable\s+(disable|restore)|pragma\s+warning\s+disable\s*(nullable|.*CS8[67]\d\d|$))"
)
SHELL_SHEBANG = re.compile(rb"#!.*\b(ba|da|a)?sh\b")
BASE, MODULES = Path("windows/pwsh/base"), Path("windows/pwsh/modules")
TIMEOUT_S = 600


def read_list(file: Path) -> set[Path]:
    lines = file.read_text().splitlines()
    return {Path(line) for line in lines if line and not line.startswith("#")}


def prefix_of(linter: str) -> Path:
    return CACHE / f"{linter}-{VERSIONS[linter]}"


def is_installed(linter: str) -> bool:
    return (prefix_of(linter) / COMPLETE).exists()


def require(linter: str) -> Path:
    """Return the linter's program, after installing it if needed."""
    prefix = prefix_of(linter)
    with locked(prefix):
        if not is_installed(linter):
            print(f"setup: installing {linter} from {CHANNEL} into {prefix} (once)", flush=True)
            spec = f"{linter} =={VERSIONS[linter]}"
            run_with_retries(sys.executable, "-P", download.__file__, CHANNEL, spec, prefix)
            (prefix / COMPLETE).touch()
    return prefix / "bin" / linter


def succeeds(argv: Sequence[str | Path], folder: Path) -> bool:
    environ = os.environ | OFFLINE | COMPILER_SETTINGS
    return subprocess.run(argv, cwd=folder, env=environ, timeout=TIMEOUT_S).returncode == 0


def lint_javascript(root: Path, files: Sequence[Path]) -> bool:
    return succeeds([require("biome"), "lint", "--error-on-warnings", *files], root)


def lint_shell(root: Path, files: Sequence[Path]) -> bool:
    return succeeds([require("shellcheck"), "--norc", *files], root)


def csharp_style_problems(text: str) -> Iterator[tuple[int, str]]:
    """Yield each line that is too long, or that keeps the compiler from checking for null."""
    lines = text.splitlines()
    if lines[:1] != [NULLABLE]:
        yield 1, f"the first line must be {NULLABLE}"
    for number, line in enumerate(lines, start=1):
        if len(line) > CSHARP_COLUMNS_MAX:
            yield number, f"{len(line)} columns, but at most {CSHARP_COLUMNS_MAX} are allowed"
        if NULLABLE_OFF.match(line):
            yield number, "null checks must stay on"


def lint_csharp_style(root: Path, files: Sequence[Path]) -> bool:
    is_clean = True
    for path in sorted(set(files) - read_list(OLDER_CSHARP_STYLE)):
        for number, problem in csharp_style_problems((root / path).read_text("utf-8-sig")):
            print(f"{path}:{number}: {problem}")
            is_clean = False
    return is_clean


def lint_csharp(root: Path, files: Sequence[Path]) -> bool:
    has_style = lint_csharp_style(root, files)
    return compiles_without_warnings(root, files) and has_style


def compiles_without_warnings(root: Path, files: Sequence[Path]) -> bool:
    """Compile the base assembly, and each module that has one of the files."""
    modules = set()
    for path in files:
        if MODULES in path.parent.parents:
            modules.add(MODULES / path.relative_to(MODULES).parts[0])
        elif not path.is_relative_to(BASE):
            print(f"{path} belongs to no assembly: move it to {BASE} or a folder of {MODULES}")
            return False
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        folders = [BASE, *sorted(modules)]
        for folder in folders:
            copy_sources(root, folder, scratch, checked=files)
        argv = [require_pwsh(), "-NoProfile", "-File", STRICT_BUILD]
        return succeeds([*argv, *(scratch / folder for folder in folders)], root)


def copy_sources(root: Path, folder: Path, target: Path, checked: Sequence[Path]) -> None:
    """Copy the C# files of a folder, with warnings turned off in all but the checked files."""
    for source in (root / folder).rglob("*.cs"):
        path = source.relative_to(root)
        if path == BASE / "Usings.cs":  # Compile.ps1 adds the original
            continue
        pragma = "" if path in checked else "#pragma warning disable\n"
        text = source.read_text(encoding="utf-8-sig")
        (target / path).parent.mkdir(parents=True, exist_ok=True)
        (target / path).write_text(f'{pragma}#line 1 "{source}"\n{text}', encoding="utf-8")


LINTERS = {"C#": lint_csharp, "JavaScript": lint_javascript, "shell": lint_shell}
SUFFIXES = {
    ".cs": "C#",
    ".js": "JavaScript",
    ".mjs": "JavaScript",
    ".cjs": "JavaScript",
    ".sh": "shell",
    ".bash": "shell",
}


def language_of(path: Path) -> str | None:
    if path.name.endswith(".min.js"):  # an unchanged copy of a library
        return None
    if path.suffix or not path.is_file():
        return SUFFIXES.get(path.suffix)
    with path.open("rb") as file:
        return "shell" if SHELL_SHEBANG.match(file.readline(200)) else None


def source_files(root: Path) -> Iterator[Path]:
    """Yield the files that have a linter, relative to `root`."""
    for folder, subfolders, names in os.walk(root):
        subfolders[:] = [name for name in subfolders if not GENERATED.fullmatch(name)]
        for name in names:
            if language_of(path := Path(folder, name)):
                yield path.relative_to(root)


def lint(root: Path, older: set[Path]) -> bool:
    """Print the findings in all files but the older ones. Return whether there were none."""
    sources = set(source_files(root))
    for path in sorted(older - sources):
        print(f"{path} does not exist: correct or remove its line in {OLDER_FILES.name}")
    is_clean = older <= sources
    for language, linter in LINTERS.items():
        files = sorted(path for path in sources - older if language_of(root / path) == language)
        print(f"lint: new {language} files: {len(files)}", flush=True)
        if files and not linter(root, files):
            is_clean = False
    return is_clean


def main() -> int:
    if sys.argv[1:] == ["--install"]:
        for linter in VERSIONS:
            require(linter)
        return 0
    return 0 if lint(ROOT, read_list(OLDER_FILES)) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (CliError, OSError) as error:
        sys.exit(f"lint: {error}")

"""Each linter fails on a new file with a flaw, and leaves older files alone."""

from pathlib import Path

import pytest

from tests.lint.linters import BASE, MODULES, VERSIONS, csharp_style_problems, is_installed, lint
from tests.support.pwsh import needs_pwsh

needs_linters = pytest.mark.skipif(
    not all(map(is_installed, VERSIONS)), reason="needs the linters: run make setup-extended"
)

# The compiler asks a base assembly for each module's generated declarations.
SAMPLE_BASE = """#nullable enable
namespace Hvlab;
public class Base {}
public static class ModuleSource { public static string Of(string module, string release) => ""; }
"""


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.mark.slow
@needs_linters
@pytest.mark.parametrize(
    ("name", "flawed", "clean", "rule"),
    [
        ("a.js", "const a = 1;\n", "export const a = 1;\n", "noUnusedVariables"),
        ("a.sh", "#!/bin/sh\nls $1\n", '#!/bin/sh\nls "$1"\n', "SC2086"),
        ("run", "#!/usr/bin/env bash\nls $1\n", '#!/bin/sh\nls "$1"\n', "SC2086"),
    ],
    ids=["javascript", "shell", "shebang"],
)
def test_flaw_fails_only_in_a_new_script(name, flawed, clean, rule, tmp_path, capfd):
    write(tmp_path / "flawed" / name, flawed)
    write(tmp_path / "clean" / name, clean)

    assert lint(tmp_path, older={Path("flawed", name)})
    assert not lint(tmp_path, older=set())
    assert rule in "".join(capfd.readouterr())


@pytest.mark.slow
@needs_pwsh
def test_compiler_warning_fails_only_in_a_new_file(tmp_path, capfd):
    flawed = MODULES / "Sample/Flawed.cs"
    write(tmp_path / BASE / "Base.cs", SAMPLE_BASE)
    write(tmp_path / MODULES / "Sample/Clean.cs", "#nullable enable\nclass Clean : Hvlab.Base {}")
    code = "class Flawed { string Run() { int unused; return null; } }"
    write(tmp_path / flawed, f"#nullable enable\n{code}\n// {'long ' * 24}")

    assert lint(tmp_path, older={flawed})
    assert not lint(tmp_path, older=set())
    printed = capfd.readouterr()
    assert "CS0168" in printed.err  # an unused variable
    assert "CS8603" in printed.err  # a null where none may be
    assert "Flawed.cs:3: 123 columns" in printed.out


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("#nullable enable\n" + "x" * 120, []),
        ("#nullable enable\n" + "x" * 121, [2]),
        ("class Unchecked {}", [1]),
        ("#nullable enable\n#nullable disable", [2]),
        ("#nullable enable\n#pragma warning disable CS8602", [2]),
    ],
    ids=["longest", "too-long", "no-null-checks", "turned-off", "silenced"],
)
def test_new_csharp_has_short_lines_and_null_checks(text, lines):
    assert [number for number, _ in csharp_style_problems(text)] == lines


def test_listed_file_must_exist(tmp_path, capsys):
    assert not lint(tmp_path, older={Path("gone.js")})
    assert "gone.js" in capsys.readouterr().out

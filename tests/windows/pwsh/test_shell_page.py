"""The internals page on the shell keeps up with the code."""

import re

from protocol.io.packages import ROOT

VARIABLE = re.compile(r"\bHVLAB_[A-Z0-9_]+")


def test_page_explains_exactly_the_variables_of_the_shell():
    suffixes = (".cs", ".ps1", ".py", ".sh")
    folders = (ROOT / "windows/pwsh", ROOT / "lab/deploy/pwsh")
    sources = [path for folder in folders for path in folder.rglob("*") if path.suffix in suffixes]
    used = {name for path in sources for name in VARIABLE.findall(path.read_text())}

    assert set(VARIABLE.findall((ROOT / "docs/internals/shell.md").read_text())) == used

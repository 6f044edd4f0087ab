"""Derives the manifests' exports and the docs' coverage tables from windows/pwsh/catalogue.

`python -m tests.support.catalogue` rewrites them.
"""

import json
import re
import textwrap
from collections import Counter, defaultdict
from collections.abc import Sequence
from pathlib import Path

from tests.support import windows_facts
from tests.support.pwsh import PowerShell

ROOT = Path(__file__).parents[2]
MODULES = ("Hyper-V", "FailoverClusters")
NO_LAB = "http://127.0.0.1:1"
GENERATED = re.compile(r"(?<=<!-- generated -->\n).*(?=<!-- end -->)", re.DOTALL)
PARAMETER_COLUMNS = ("stored", "ignored", "refused", "hvlab only")
PROPERTY_COLUMNS = ("real", "stored", "constant", "default", "refused", "hvlab only")


def read_rows(ps, module):
    script = f"[Newtonsoft.Json.JsonConvert]::SerializeObject([Hvlab.Catalogue]::Rows('{module}'))"
    return json.loads(ps.one(script))


def of_kind(rows, kind):
    return [row for row in rows if row["Kind"] == kind]


def derived_files(ps):
    """Return the text that each derived file must have, by its path."""
    files = {}
    modules = {module: read_rows(ps, module) for module in MODULES}
    for module, rows in modules.items():
        manifest = ROOT / f"windows/pwsh/modules/{module}/{module}.psd1"
        files[manifest] = _with_exports(manifest.read_text(), of_kind(rows, "cmdlet"))
        page = ROOT / f"docs/reference/{module.lower()}.md"
        files[page] = _with_generated(page, _tables(rows))
    page = ROOT / "docs/internals/windows-facts.md"
    files[page] = _with_generated(page, windows_facts.tables(windows_facts.facts(modules)))
    return files


def _with_generated(page, lines):
    before, after = GENERATED.split(page.read_text())
    return before + "".join(f"{line}\n" for line in lines) + after


def _with_exports(manifest, cmdlets):
    """PowerShell finds a module's commands without importing it only if the manifest names them."""
    aliases = [
        alias
        for cmdlet in cmdlets
        for row in (cmdlet, *of_kind(cmdlet["Children"], "lenient"))
        for alias in row["Spellings"][1:]
    ]
    text = re.split(r"    (?:# make docs|AliasesToExport)", manifest)[0]
    text += "    # make docs derives these lists from windows/pwsh/catalogue.\n"
    for kind, names in {"Aliases": aliases, "Cmdlets": [row["Name"] for row in cmdlets]}.items():
        quoted = ", ".join(f"'{name}'" for name in sorted(names))
        lines = textwrap.indent(textwrap.fill(quoted, 112, break_on_hyphens=False), " " * 8)
        text += f"    {kind}ToExport = @(\n{lines}\n    )\n"
    return text + "}\n"


def _tables(rows):
    cmdlets = sorted(of_kind(rows, "cmdlet"), key=lambda row: row["Name"].split("-")[::-1])
    emulated = [row for row in cmdlets if row["State"] != "refused"]
    counts = Counter(_column(parameter) for row in emulated for parameter in row["Parameters"])
    yield (
        f"hvlab emulates {len(emulated)} of the {len(cmdlets)} cmdlets that it declares. Of their "
        f"parameters, {counts['real']} are real, {counts['stored']} stored, "
        f"{counts['ignored']} ignored and {counts['refused']} refused."
    )
    alike = defaultdict(list)
    for row in emulated:
        parameters = [item for item in row["Parameters"] if item["Name"] != "Credential"]
        alike[row["Options"].get("since", ""), *_cells(parameters, PARAMETER_COLUMNS)].append(row)
    without_remarks = alike.pop(("",) * (1 + len(PARAMETER_COLUMNS)))
    lines = [(_names(same), *cells) for cells, same in alike.items()]
    yield from _table(("cmdlet", "since", *PARAMETER_COLUMNS), lines)
    yield ""
    yield "These cmdlets are emulated too, and have no entry in any of those columns:"
    yield from textwrap.wrap(_names(without_remarks), 120, break_on_hyphens=False)
    yield ""
    yield "All other cmdlets are refused. Their error and their `Get-Help` give the reason."

    lines = [
        (f"`{row['Name'].rpartition('.')[2]}`", *_cells(row["Children"], PROPERTY_COLUMNS))
        for row in of_kind(rows, "type")
        if row["Children"]
    ]
    yield from _table(("type", *PROPERTY_COLUMNS), lines)


def _column(row):
    return "hvlab only" if "extension" in row["Options"] else row["State"] or "real"


def _cells(rows, columns):
    return [_names(row for row in rows if _column(row) == column) for column in columns]


def _names(rows):
    return " ".join(_label(row) for row in sorted(rows, key=lambda row: row["Name"]))


def _label(row):
    writes_through = "settable" in row["Options"] and row["State"] == "real"
    return f"**`{row['Name']}`**" if writes_through else f"`{row['Name']}`"


def _table(titles: Sequence[str], lines: Sequence[Sequence[str]]) -> list[str]:
    """Return the lines of a table, without the columns that are empty."""
    columns = [column for column in zip(titles, *lines, strict=True) if any(column[1:])]
    head, *body = (_line(*cells) for cells in zip(*columns, strict=True))
    return ["", head, "|---" * len(columns) + "|", *body]


def _line(*cells):
    return f"| {' | '.join(cells)} |"


if __name__ == "__main__":
    with PowerShell(NO_LAB) as session:
        for path, content in derived_files(session).items():
            path.write_text(content)

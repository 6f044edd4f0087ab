"""What the live migration guide claims, with the tests that show it here; as a document, too."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import yaml

ROOT = Path(__file__).parents[2]
CLAIMS = Path(__file__).with_name("claims.yaml")
DOCUMENT = ROOT / "docs/reference/guide-claims.md"
HEAD = """\
# The claims of the guide

Each sentence of the live migration guide for Hyper-V Server 2008 R2 that claims something (what
happens, what is needed, what is advised, what one sees) has a line here, in our words and in the
guide's order, with the tests that show it, or with the reason why nothing can. One test goes
through all of the guide on a lab: [the guide, played](guide.md).

This page is printed from `tests/guide/claims.yaml` by `python -m tests.guide`. Tests hold that it
is up to date, and that every test is there (`tests/guide/test_claims.py`).
"""


@dataclass(frozen=True, slots=True)
class Claim:
    """`number` counts within the section of the guide. It has `tests` by their ids, or else `none`:
    why nothing can show it.
    """

    section: str
    number: str
    says: str
    tests: tuple[str, ...] = ()
    none: str = ""


def claims() -> Iterator[Claim]:
    """All of them, in the guide's order."""
    sections = yaml.safe_load(CLAIMS.read_text(encoding="utf-8"))
    for place, (section, rows) in enumerate(sections.items(), start=1):
        for count, row in enumerate(rows, start=1):
            tests = tuple(row.get("tests") or ())
            yield Claim(section, f"{place}.{count}", row["claim"], tests, row.get("none", ""))


def document() -> str:
    """docs/reference/guide-claims.md as it ought to be."""
    lines, section = [HEAD], ""
    for claim in claims():
        if claim.section != section:
            section = claim.section
            lines.append(f"\n## {section}\n\n| | claim | shown by |\n|---|---|---|\n")
        shown = "<br>".join(f"`{test}`" for test in claim.tests)
        lines.append(f"| {claim.number} | {claim.says} | {shown or f'nothing: {claim.none}'} |\n")
    return "".join(lines)

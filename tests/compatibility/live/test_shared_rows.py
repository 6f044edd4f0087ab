"""A release reads every row that this version can write, and forgets only the documented keys."""

import json
import re
import subprocess
import sys

import coordinator.store.cache  # noqa: F401 - defines every row
from protocol.records import CheckedRecord, Record
from tests.compatibility.pins import ROOT, leaves
from tests.compatibility.wire import samples
from tests.support.needs import needs_program

pytestmark = needs_program("git", "git")

ROWS = {
    f"{kind.__module__}:{kind.__name__}": kind
    for kind in (*Record.__subclasses__(), *CheckedRecord.__subclasses__())
    if kind.__module__.startswith("coordinator.")
}
REWRITE = """
import json, pkgutil, sys
rows = json.load(sys.stdin)
print(json.dumps([pkgutil.resolve_name(name).read(data).data() for name, data in rows]))
"""


def rewritten_by(source, rows):
    """Return what the code in `source` stores after it has read each row."""
    done = subprocess.run(
        [sys.executable, "-c", REWRITE],
        cwd=source,
        input=json.dumps(rows),
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    )
    return json.loads(done.stdout)


def documented_keys():
    text = (ROOT / "docs/internals/formats.md").read_text()
    section = text.split("### Rows in a cluster of two releases")[1].split("\n#")[0]
    cells = [line.split("|")[1] for line in section.splitlines() if line.startswith("|")]
    return set(re.findall(r"`(\w+)`", " ".join(cells)))


def test_row_that_a_release_rewrites_loses_only_documented_keys(peer_source):
    rows = [(name, row.data()) for name, kind in ROWS.items() for row in samples(kind)]
    names = [name for name, _ in rows]
    expected = rewritten_by(ROOT, rows)

    by_release = rewritten_by(peer_source, rows)
    returned = rewritten_by(ROOT, list(zip(names, by_release, strict=True)))

    lost = set()
    for name, before, after in zip(names, expected, returned, strict=True):
        changed = set(leaves(before, name)) ^ set(leaves(after, name))
        lost |= {re.sub(r"\[\d+\]", "", line.split()[0]).partition(":")[2] for line in changed}
    allowed = documented_keys()
    assert sorted(path for path in lost if allowed.isdisjoint(path.split(".")[-2:])) == []

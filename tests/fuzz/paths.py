"""Checks what PowerShell takes a Windows path for, on random files, disks and spellings.

`python -m tests.fuzz.paths SECONDS [SEED]` runs consecutive seeds, by default from a random one.
"""

import json
import random
import sys
import tempfile
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from protocol.naming import file_key
from tests.cli.fake_api import FakeApi, serving
from tests.support.pwsh import PowerShell

PATHS_PER_SEED = 40
FOLDERS = ["a", "Straße", "Strasse", "\u00e9", "e\u0301", "\u0131", "[x]", "a..b", "x y"]
STEMS = [*FOLDERS, "\u017f", "\u00b5", "\u1f80", "\u1f88", "\u212a", "k", "\U00010428", "..a"]
NOTHING, DISK, BOTH = "nothing", "disk", "both"

ROOTS = {
    "C:": (),
    "D:": ("hvlab-drives", "D"),
    r"\\node1\c$": (),
    r"\\NODE1\d$": ("hvlab-drives", "D"),
}
"""How a script names each root, and that root's folders on drive C:."""

RESOLVE = r"""
function global:Resolve-Each($json) {
    # Opening a disk's name shows the new disks at once, and not within a second.
    try { [IO.File]::OpenRead('C:\none.vhd') } catch { }
    foreach ($case in ConvertFrom-Json $json) {
        Push-Location -LiteralPath $case.location
        $read = try {
            Get-Content -LiteralPath $case.path -Raw -ErrorAction Stop 3>$null
        } catch {
            if ("$_" -match 'is both') { 'both' }
            elseif ("$_" -match 'a script cannot read') { 'disk' } else { 'nothing' }
        }
        Pop-Location
        $target = try {
            $found = [Hvlab.Windows.PathTarget]::OnNode([Hvlab.Api]::Lab, 'node1', $case.on_c)
            if ($found.OrdinaryFile) { [IO.File]::ReadAllText($found.OrdinaryFile) }
            elseif ($null -ne $found.Disk) { 'disk' } else { 'nothing' }
        } catch { if ("$_" -match 'is both') { 'both' } else { throw } }
        [pscustomobject]@{ read = "$read"; target = $target }
    }
}
"""


@dataclass
class Node:
    """A session on node1, with a fake coordinator that lists its disks."""

    ps: PowerShell
    api: FakeApi
    drives: Path

    @property
    def drive_c(self):
        return self.drives / "nodes/node1"


@contextmanager
def node_in(folder):
    drives = folder / "lab/drives"
    (drives / "nodes/node1/hvlab-drives/D").mkdir(parents=True)
    with serving(FakeApi()) as api:
        api.respond("GET /clusters", (200, [{"name": "C1", "nodes": [{"name": "node1"}]}]))
        for name in ("vms", "vhds", "volumes"):
            api.respond(f"GET /{name}", (200, []))
        with PowerShell(api.url, default_node="node1", drives=drives) as ps:
            ps(RESOLVE)
            yield Node(ps, api, drives)


def key_of(names):
    return file_key("/".join(names))


def respelled(rng, name):
    """Return the name with some letters in another case, which may make it another name."""
    return "".join(rng.choice([char, char, char.upper(), char.lower()]) for char in name)


def populate(node, rng, top):
    """Create files and disks below `top`. Return their places, and what each place's key is."""
    places, targets, disks, spellings = [], {}, [], {}
    for number in range(12):
        names = (*rng.choice(list(ROOTS.values())), top)
        for name in [*rng.sample(FOLDERS, rng.randrange(3)), f"{rng.choice(STEMS)}.vhd"]:
            names = spellings.setdefault(key_of((*names, name)), (*names, name))
        if key_of(names) in targets:
            continue
        target = rng.choice([NOTHING, DISK, BOTH, f"file {number}"])
        real = node.drive_c.joinpath(*names)
        real.parent.mkdir(parents=True, exist_ok=True)
        if target not in (NOTHING, DISK):
            real.write_text(target)
        if target in (DISK, BOTH):
            disks.append(disk_row(names))
        places.append(names)
        targets[key_of(names)] = target
    node.api.respond("GET /vhds", (200, disks))
    return places, targets


def disk_row(names):
    return {
        "volume": "node1:",
        "path": "/".join(names),
        "full_path": "\\".join(("C:", *names)),
        "size_bytes": 512,
        "kind": "fixed",
    }


@dataclass
class Spelling:
    location: str
    path: str
    names: tuple[str, ...]
    """What it means on drive C:."""
    passes_root: bool
    """Whether a .. stands at the root. PowerShell may then refuse the path."""


def spell(node, rng, place):
    root = rng.choice([root for root, base in ROOTS.items() if place[: len(base)] == base])
    base = ROOTS[root]
    names = [rng.choice([name, respelled(rng, name)]) for name in place[len(base) :]]
    meaning = (*base, *names)
    if rng.random() < 0.3:
        at = rng.randrange(len(names))
        names[at:at] = rng.choice([["."], ["none", ".."]])
    above = rng.choice([0, 0, 1, 2, 3, 4])
    tail = "".join(rng.choice("\\\\/") + name for name in [".."] * (above + 1) + names)
    linux = str(node.drive_c.joinpath(*base))  # what $PSScriptRoot gives
    start = rng.choice([root, root, linux]) + rng.choice("\\/") + "start"
    if rng.random() < 0.5:
        return Spelling(start, rng.choice(["", ".\\"]) + tail[1:], meaning, above > 0)
    provider = rng.choice(["", "", "FileSystem::"])
    return Spelling("/", provider + start + tail, meaning, above > 0)


def add_decoys(node, places):
    """Put a file wherever a path would lead that leaves its drive or share."""
    folders = ["nodes/node1/hvlab-drives", "nodes", "network/node1", "network", ".", ".."]
    for names in places:
        rest = names[2:] if names[0] == "hvlab-drives" else names
        for folder in folders:
            decoy = node.drives.joinpath(folder, *rest)
            decoy.parent.mkdir(parents=True, exist_ok=True)
            decoy.write_text("outside")


def check_seed(node, seed):
    """Fail unless each path means what the model says, and no ordinary file has changed."""
    rng, top = random.Random(seed), f"seed{seed}"
    places, targets = populate(node, rng, top)
    add_decoys(node, places)
    for base in ROOTS.values():
        node.drive_c.joinpath(*base, "start").mkdir(exist_ok=True)
    reals = [node.drive_c.joinpath(*names) for names in places]
    files = {path: path.read_text() for path in reals if path.exists()}
    spellings = [spell(node, rng, rng.choice(places)) for _ in range(PATHS_PER_SEED)]
    cases = [
        {"location": one.location, "path": one.path, "on_c": "\\".join(("c:", "..", *one.names))}
        for one in spellings
    ]
    results = node.ps(f"Resolve-Each '{json.dumps(cases)}'")
    for spelling, result in zip(spellings, results, strict=True):
        expected = targets.get(key_of(spelling.names), NOTHING)
        allowed = {expected, NOTHING} if spelling.passes_root else {expected}
        assert result["read"] in allowed, (seed, spelling, result, expected)
        assert result["target"] == expected, (seed, spelling, result, expected)
    assert {path: path.read_text() for path in files} == files, seed
    node.api.asked.clear()


def main(seconds, seed=None):
    first = seed = random.randrange(1 << 32) if seed is None else seed
    with tempfile.TemporaryDirectory() as folder, node_in(Path(folder)) as node:
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            check_seed(node, seed)
            seed += 1
    print(f"fuzz: {(seed - first) * PATHS_PER_SEED} paths from seed {first}; all were right")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:] or ["60"]))

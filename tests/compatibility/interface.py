"""The snapshot of a release's documented interface, in `interface.txt`.

A fact is a short text, such as `hvlab up --name is optional` or `vm show: .state`. The file has a
section for each surface, and a line names a subject once for several of its facts:

    == commands
    hvlab up | --name is optional | --name takes a value
"""

import functools
import re
from collections import defaultdict
from pathlib import Path

SNAPSHOT = Path(__file__).with_name("interface.txt")
HEADING = "== "
SEPARATOR = " | "
LINE_COLUMNS = 120

PROMISED_WHOLE = ("api-errors", "cli-errors")
"""Pinned also where the docs do not name them: they promise that every error code is stable."""

WORD = re.compile(r"(?<![\w-])-{0,2}\w[\w-]*")
PREDICATE = re.compile(
    r" (is|takes|repeats|accepts|reads|has|returns|exits with|can be set|=)( |$)"
)
WORDING = re.compile(
    r" is (optional|async|at position \d+|a (flag|switch|list|mapping|gauge|counter|histogram))$"
    r"| is (array|boolean|integer|null|number|object|string|hvlab's)$"
    r"| takes .*| = -?\d+$|<argument \d+>|\{\w+\}|/api/v1| (body|\d+) is \w+$|__\w+__"
    r"|^openapi( schema \w+)?|^\[(\w+\.)*|^(any error|server-sent|metric|built-in|default policy)"
)
"""The parts of a fact that are not names which a user types or reads."""

DETAIL = re.compile(
    r"openapi (schema .* is \w+|.* is (Error|null))|.* -(Confirm|WhatIf) is optional"
)
"""Too fine to pin: the type of each API field, each route's error statuses, and the obvious."""

SUBJECTS = (
    r"(?P<subject>openapi [A-Z]+ \S+) (?P<rest>.*)",  # a route
    r"(?P<subject>openapi schema \w+|\[[\w.]+\])(?P<rest>(\.|::).*)",  # a type, and a member
    r"(?P<subject>[\w :.-]+?) (?P<rest>(-|<argument).*)",  # a command, and an option
    r"(?P<subject>[\w.]+)(?P<rest>\(.*)",  # a function, and a parameter
    rf"(?P<subject>.+?)(?={PREDICATE.pattern}) (?P<rest>.*)",
    r"(?P<subject>.*[^ ]) ?(?P<rest>\.[^. ]+)",  # an object, and a member
    r"(?P<subject>.*:|setting|column|built-in|invariant) (?P<rest>.*)",
)

JSON_KEY = re.compile(r"(\w[\w-]*)([^:]*): ((\[\])?\..*)")


def documented_words(root):
    """Return the words of the user docs in the tree `root`."""
    pages = [root / "README.md", root / "compose/README.md"]
    for folder in ("concepts", "examples", "how-to", "reference", "tutorial"):
        files = (path for path in (root / "docs" / folder).rglob("*") if path.is_file())
        pages += [path for path in files if "__pycache__" not in path.parts]
    return {word for page in pages for word in WORD.findall(page.read_text(encoding="utf-8"))}


def is_documented(fact, words):
    """Return whether the docs have every name in the fact."""
    names = WORD.findall(PREDICATE.sub(" ", WORDING.sub(" ", fact)))
    return words.issuperset(names) and not DETAIL.fullmatch(fact)


def select_documented(surfaces, words):
    """Return the facts to pin, by surface.

    Many commands of a group print the same object. So a JSON key is pinned once for the group, for
    its `show` if that has the key.
    """
    facts = [
        (surface, fact)
        for surface, offered in surfaces.items()
        for fact in offered
        if surface in PROMISED_WHOLE or is_documented(fact, words)
    ]
    selected = {}
    for surface, fact in sorted(facts, key=lambda pair: (" show: " not in pair[1], pair)):
        key = JSON_KEY.fullmatch(fact) if surface.startswith("live-") else None
        identity = key.group(1, 3) if key else (surface, fact)
        selected.setdefault(identity, (surface, fact))
    by_surface = defaultdict(set)
    for surface, fact in selected.values():
        by_surface[surface].add(fact)
    return by_surface


def _split(fact):
    """Return the subject of a fact, and the rest."""
    for pattern in SUBJECTS:
        if match := re.fullmatch(pattern, fact):
            subject, rest = match.group("subject", "rest")
            if _join(subject, rest) == fact:
                return subject, rest
    return fact, ""


def _join(subject, rest):
    is_attached = rest.startswith((".", "(", "::")) and not subject.endswith(":")
    return f"{subject}{rest}" if is_attached else f"{subject} {rest}"


def _lines(facts):
    rests = defaultdict(list)
    for subject, rest in sorted(map(_split, facts)):
        rests[subject].append(rest)
    for subject, of_subject in rests.items():
        if "" in of_subject:
            yield subject
        line = subject
        for rest in filter(None, of_subject):
            if line != subject and len(line + SEPARATOR + rest) > LINE_COLUMNS:
                yield line
                line = subject
            line += SEPARATOR + rest
        if line != subject:
            yield line


def format_snapshot(surfaces):
    lines = []
    for surface, facts in sorted(surfaces.items()):
        lines += [HEADING + surface, *_lines(facts)]
    return "".join(f"{line}\n" for line in lines)


def parse_snapshot(text):
    surfaces = {}
    for line in text.splitlines():
        if line.startswith(HEADING):
            facts = surfaces[line.removeprefix(HEADING)] = set()
        else:
            subject, *rests = line.split(SEPARATOR)
            facts.update([_join(subject, rest) for rest in rests] or [subject])
    return surfaces


@functools.cache
def documented(surface):
    """Return the facts that the snapshot has for a surface."""
    return parse_snapshot(SNAPSHOT.read_text(encoding="utf-8"))[surface]

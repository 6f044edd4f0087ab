"""Measure emulated links, and clusters on them. It needs a quiet machine, and root for netns."""

import argparse
import re
import sys

from lab.process.namespaces import missing_capabilities
from tests.live.links.clusters import cluster_cases
from tests.live.links.fabrics import FABRICS
from tests.live.links.matrix import matrix_cases


def run_case(name, measure):
    figures = list(measure())
    holds = all(figure.holds for figure in figures)
    print(f"{'ok  ' if holds else 'MISS'} {name}")
    for figure in figures:
        print(f"     {' ' if figure.holds else '!'} {figure}", flush=True)
    return holds


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pattern", nargs="?", default="", help="a regular expression for cases")
    pattern = parser.parse_args().pattern
    results = {}
    for fabric in FABRICS:
        if fabric != "loopback" and missing_capabilities():
            print(f"{fabric} is left out, because it needs root")
            continue
        for cases in (matrix_cases,) if fabric == "compose" else (matrix_cases, cluster_cases):
            for case, measure in cases(fabric):
                name = f"{fabric}/{case}"
                if re.search(pattern, name):
                    results[name] = run_case(name, measure)
    missed = [name for name, holds in results.items() if not holds]
    print(f"{len(results)} cases, {len(missed)} missed", *missed, sep="\n  ")
    return 1 if missed or not results else 0


if __name__ == "__main__":
    sys.exit(main())

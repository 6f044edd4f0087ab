"""Synonyms in scripts mean the same, and old verbs are told their new names."""

from dataclasses import replace

import pytest

from lab.topology.constants import CLOCK_RATES
from lab.verify.scenarios.aliases import OLD_VERBS, spellings, standard_form
from lab.verify.scenarios.history import find_fault_periods
from lab.verify.scenarios.live.lab import topology_for
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.script_checks import find_error
from lab.verify.scenarios.simulated.runner import SimScenarioRunner

PAIRS = [
    ("kill coordinator; restart coordinator", "kill-coordinator; restart coordinator"),
    ("pause coordinator; takeover coordinator", "pause-coordinator; takeover coordinator"),
    ("pause san; unpause san", "pause-san; unpause san"),
    ("cut node1 san; heal node1 san", "cut-san node1; heal cut-san node1"),
    ("isolate node1; join node1", "isolate node1; heal isolate node1"),
    ("witness down; witness up", "witness-down; witness-up"),
    ("add node4; weight node1 0", "add-node node4; set-weight node1 0"),
]


def script_of(commands):
    first, second = commands.split("; ")
    volumes = int("san" in commands)
    head = f"with mode NodeAndDiskMajority volumes {volumes}\n0 vm sql01 on node1"
    return parse(f"{head}\n5 {first}\n20 {second}")


def outcome(script):
    runner = SimScenarioRunner(script, is_coded=False)
    log = [line for line in runner.run().splitlines() if " # " not in line]
    history = runner.history()
    return log, history.events, [replace(spell, text="") for spell in find_fault_periods(history)]


@pytest.mark.parametrize(("old", "new"), PAIRS)
def test_both_spellings_give_the_same_run_and_the_same_live_lab(old, new) -> None:
    assert (find_error(script_of(old)), find_error(script_of(new))) == (None, None)
    assert outcome(script_of(old)) == outcome(script_of(new))
    assert topology_for(script_of(old)) == topology_for(script_of(new))


@pytest.mark.parametrize(
    "command", [part for pair in PAIRS for part in "; ".join(pair).split("; ")]
)
def test_every_spelling_translates_back_to_the_standard_form(command) -> None:
    standard = standard_form(command.split())
    variants = spellings(" ".join(standard))

    assert command in variants
    assert all(standard_form(variant.split()) == standard for variant in variants)


@pytest.mark.parametrize("command", [*(f"{verb} node1" for verb in OLD_VERBS), "heal mute node1"])
def test_old_verb_is_told_the_new_one(command) -> None:
    old = command.split()[-2]

    error = find_error(script_of(f"sync; {command}"))

    assert f"write {OLD_VERBS[old]!r}" in str(error)


def test_clock_shorthands_use_the_limits_of_the_clock_rate() -> None:
    rates = [float(standard_form([verb, "node1"])[2]) for verb in ("slow-clock", "fast-clock")]

    assert tuple(rates) == CLOCK_RATES

from dataclasses import replace

import pytest

from lab.chaos.deeds import FAULTS, ORDERS, Deed
from lab.chaos.maker import Maker, Terms, has_quorum
from lab.chaos.schedule import Schedule, in_groups, line_of
from lab.chaos.seen import Move, Seen
from lab.scenarios.history import healings
from lab.scenarios.live.lab import why_not
from lab.scenarios.script_checks import mistake

MODES = ("NodeMajority", "NodeAndDiskMajority", "NodeAndFileShareMajority", "DiskOnly")
TERMS = Terms(("node1", "node2", "node3"), "NodeMajority", 6.0, 600.0, ("S5", "S9"))
SEEN = Seen(members=frozenset(TERMS.nodes), owners={"vm1": "node1", "vm2": "node2"})


def made(seed: int, terms: Terms = TERMS, seen: Seen = SEEN) -> list[str]:
    """All lines of one life, whose cluster always looks the same but for a new migration now and
    then.
    """
    maker, lines = Maker(seed, terms), list[str]()
    lines += maker.first()
    while not maker.is_over:
        at_s = maker.next_s
        assert not lines or at_s >= 0
        lines += maker.lines(at_s, seen)
        number = int(at_s // 5)
        move = Move(number, "node1", "node2", terms.steps[number % len(terms.steps)])
        lines += maker.reached(at_s, replace(seen, move=move))
    return lines


def test_the_same_seed_and_the_same_sights_make_the_same_chaos() -> None:
    assert made(7) == made(7)
    assert made(7) != made(8)


@pytest.mark.parametrize("mode", MODES)
def test_what_is_away_at_one_time_never_costs_the_quorum(mode: str) -> None:
    terms = replace(TERMS, mode=mode, nodes=("node1", "node2", "node3", "node4"))
    seen, most = replace(SEEN, members=frozenset(terms.nodes)), 0
    for seed in range(5):
        ends: dict[str, str] = {}
        for text in made(seed, terms, seen):
            words = line_of(text).words
            ends.pop(words, None)
            if undone_by := healings(words):
                who = next((one for one in words.split() if one.startswith("node")), "")
                ends[undone_by[0]] = who or words.split()[0]
            away = set(ends.values())
            most = max(most, len(away))
            assert has_quorum(terms, away, seen), text
    assert most > 1


def test_a_san_is_hurt_in_one_way_at_a_time_and_only_where_there_is_one() -> None:
    terms = replace(TERMS, volumes=("Volume1",))
    for seed in range(5):
        ends = set[str]()
        for text in made(seed, terms):
            words = line_of(text).words
            ends.discard(words)
            if "san" in words.split() and healings(words):
                assert not ends, text
                ends.add(healings(words)[0])
        assert not ends

    said = " ".join(line for seed in range(5) for line in made(seed, terms)).split()
    assert {"san", "Volume1"} <= set(said)
    assert "san" not in " ".join(line for seed in range(5) for line in made(seed)).split()


def test_whatever_is_broken_is_healed_in_the_end() -> None:
    for seed in range(5):
        lines = made(seed)
        alone = [line_of(lines[group[0]]).words for group in in_groups(lines) if len(group) == 1]

        assert not [words for words in alone if healings(words)]


def test_a_deed_that_was_refused_its_end_is_tidied_up() -> None:
    maker = Maker(1, replace(TERMS, lasts_s=1.0))
    left = replace(SEEN, paused=("node2",), stopped=("node3",))

    lines = [line for _ in range(9) for line in maker.lines(maker.next_s, left)]
    words = {line_of(line).words for line in lines}

    assert {"resume node2", "start-node node3"} <= words
    assert not maker.is_over


@pytest.mark.parametrize("deed", [*FAULTS, *ORDERS], ids=lambda deed: deed.does)
def test_every_deed_is_a_command_of_scenarios_and_what_undoes_it_is_known(deed: Deed) -> None:
    names = {"NODE": "node1", "PEER": "node2", "VM": "vm1", "VOLUME": "Volume1"}
    does, undoes = deed.said(names)
    made_of = "with nodes 3 volumes 1 mode NodeAndDiskMajority"
    head = (made_of, "0 vm vm1 on node2", "1 migrate vm1 to node3")
    script = Schedule(head, (f"2 {does}", *((f"3 {undoes}",) if undoes else ()))).script()

    assert mistake(script) is None
    assert (undoes in healings(does)) is bool(undoes)
    assert why_not(script) is None or not deed.on_labs

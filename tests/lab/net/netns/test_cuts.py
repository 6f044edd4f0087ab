from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns.cuts import Cut, Rule, rules, with_cut, without_covered
from lab.net.netns.shaping import TCP, UDP

WHOLE = Cut(host="n1", network="csv")


def of(*cuts: Cut) -> tuple[Rule, ...]:
    return rules(cuts, DEFAULT_PORTS, lambda host, network: f"{host}/{network}")


def test_a_whole_cut_is_both_ways_and_hits_everything() -> None:
    assert of(WHOLE) == (Rule(in_port="n1/csv"), Rule(out_port="n1/csv"))


def test_a_cut_may_be_one_way_and_between_two() -> None:
    out = Cut(host="n1", network="csv", peer="n2", way="out")
    assert of(out) == (Rule(in_port="n1/csv", out_port="n2/csv"),)
    into = Cut(host="n1", network="csv", peer="n2", way="in")
    assert of(into) == (Rule(in_port="n2/csv", out_port="n1/csv"),)


def test_a_class_is_cut_at_either_end_of_its_connections() -> None:
    found = of(Cut(host="n1", network="csv", way="out", kind="migration"))
    assert found == (
        Rule(in_port="n1/csv", transport=TCP, source_port=6600),
        Rule(in_port="n1/csv", transport=TCP, target_port=6600),
    )


def test_heartbeats_are_not_taken_for_what_has_their_port_on_another_transport() -> None:
    found = of(Cut(host="n1", network="csv", way="out", kind="heartbeat"))
    assert {rule.transport for rule in found} == {UDP}


def test_a_port_alone_is_cut_on_both_transports() -> None:
    found = of(Cut(host="n1", network="csv", way="out", port=7))
    assert {(rule.transport, rule.source_port or rule.target_port) for rule in found} == {
        (TCP, 7),
        (UDP, 7),
    }


def test_what_is_certain_comes_before_what_is_a_chance() -> None:
    some = Cut(host="n1", network="csv", way="out", share=0.5)
    assert [rule.share for rule in of(some, WHOLE)] == [1.0, 1.0, 0.5]


def test_a_cut_takes_the_place_of_those_that_it_covers_and_of_no_others() -> None:
    small = Cut(host="n1", network="csv", kind="heartbeat", way="out")
    other = Cut(host="n2", network="csv", kind="heartbeat")
    assert with_cut((small, other), WHOLE) == (other, WHOLE)
    assert with_cut((WHOLE,), small) == (WHOLE, small)


def test_healing_leaves_what_it_does_not_name() -> None:
    beats = Cut(host="n1", network="csv", kind="heartbeat")
    pages = Cut(host="n1", network="csv", kind="migration")
    assert without_covered((beats, pages), beats) == (pages,)
    assert without_covered((beats, pages), WHOLE) == ()
    assert without_covered((WHOLE,), beats) == (WHOLE,)
    assert without_covered((WHOLE,), Cut(host="n1", network="migration")) == (WHOLE,)


def test_a_cut_is_read_back_from_its_words() -> None:
    assert Cut.from_dict({"host": "n1", "network": "csv"}) == WHOLE

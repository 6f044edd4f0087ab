from lab.net.fabric.cuts import Cut, Rule, rules, with_cut
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.fabric.shaping import TCP, UDP

WHOLE = Cut(host="n1", network="csv")


def of(*cuts: Cut) -> tuple[Rule, ...]:
    return rules(cuts, DEFAULT_PORTS, lambda host, network: f"{host}/{network}")


def test_full_cut_drops_all_traffic_in_both_directions() -> None:
    assert of(WHOLE) == (Rule(in_port="n1/csv"), Rule(out_port="n1/csv"))


def test_cut_can_be_one_way_between_two_hosts() -> None:
    out = Cut(host="n1", network="csv", peer="n2", direction="out")
    assert of(out) == (Rule(in_port="n1/csv", out_port="n2/csv"),)
    into = Cut(host="n1", network="csv", peer="n2", direction="in")
    assert of(into) == (Rule(in_port="n2/csv", out_port="n1/csv"),)


def test_class_cut_matches_source_and_target_port() -> None:
    rules = of(Cut(host="n1", network="csv", direction="out", kind="migration"))
    assert rules == (
        Rule(in_port="n1/csv", transport=TCP, source_port=6600),
        Rule(in_port="n1/csv", transport=TCP, target_port=6600, except_sources=(6600,)),
    )


def test_heartbeat_cut_matches_only_udp() -> None:
    rules = of(Cut(host="n1", network="csv", direction="out", kind="heartbeat"))
    assert {rule.transport for rule in rules} == {UDP}


def test_port_cut_matches_tcp_and_udp() -> None:
    rules = of(Cut(host="n1", network="csv", direction="out", port=7))
    assert {(rule.transport, rule.source_port or rule.target_port) for rule in rules} == {
        (TCP, 7),
        (UDP, 7),
    }


def test_full_drop_rules_precede_probabilistic_rules() -> None:
    some = Cut(host="n1", network="csv", direction="out", share=0.5)
    assert [rule.share for rule in of(some, WHOLE)] == [1.0, 1.0, 0.5]


def test_new_cut_replaces_only_the_cuts_it_covers() -> None:
    small = Cut(host="n1", network="csv", kind="heartbeat", direction="out")
    other = Cut(host="n2", network="csv", kind="heartbeat")
    assert with_cut((small, other), WHOLE) == (other, WHOLE)
    assert with_cut((WHOLE,), small) == (WHOLE, small)


def test_healing_removes_only_the_cuts_it_covers() -> None:
    beats = Cut(host="n1", network="csv", kind="heartbeat")
    pages = Cut(host="n1", network="csv", kind="migration")
    assert beats.covers(beats)
    assert not beats.covers(pages)
    assert WHOLE.covers(beats)
    assert not beats.covers(WHOLE)
    assert not Cut(host="n1", network="migration").covers(WHOLE)


def test_slowdown_has_rules_that_count_and_drop_nothing() -> None:
    delay = Cut(host="n1", network="csv", direction="out", delay_s=0.1)
    (rule,) = of(delay)
    assert rule.share == 0
    assert rule.flow == delay.flows["out"]


def test_cut_is_built_from_a_dict() -> None:
    assert Cut.from_dict({"host": "n1", "network": "csv"}) == WHOLE

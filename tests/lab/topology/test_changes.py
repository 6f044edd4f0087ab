import functools
import itertools

from lab.topology.changes import Kind, compare, settings_of, with_change
from lab.topology.topology import builtin, builtin_names, dump_topology, parse_topology

TEXT = """\
name: r
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {a: {memory: 1GiB}, b: {}}
san: {networks: [lan], chap: {name: me, secret: first-secret}, luns: [{name: d1, size: 64MiB}]}
"""


def differences(before, now):
    return list(map(str, compare(settings_of(before), settings_of(now))))


def after(old, new):
    return differences(parse_topology(TEXT), parse_topology(TEXT.replace(old, new)))


def test_stored_topologies_equal_their_source():
    for topology in map(builtin, builtin_names()):
        assert differences(parse_topology(dump_topology(topology)), topology) == []


def test_spelling_and_explicit_defaults_do_not_count():
    assert after("1GiB", "1024MiB") == after("b: {}", "b: {memory: 4GiB}") == []


def test_changes_are_named_with_both_values():
    assert after("64MiB", "128MiB") == ['san.luns.d1.size was "64MiB" and is now "128MiB"']
    assert after("b: {}", "c: {}") == ["nodes.b was removed", "nodes.c was added"]


def test_order_of_nodes_counts():
    changes = after("a: {memory: 1GiB}, b: {}", "b: {}, a: {memory: 1GiB}")
    assert changes == ["nodes are in another order (was a, b)"]


def test_node_that_is_not_added_last_moves_the_others():
    assert after("b: {}", "c: {}, b: {}")[-1] == "nodes are in another order (was a, b)"


def test_unknown_key_is_a_change_that_no_lab_follows():
    (change,) = compare({"nodes": {"a": {}}}, {"nodes": {"a": {"colour": "red"}}})

    assert change.kind is Kind.FIXED


def test_changes_lead_from_each_topology_to_each_other():
    topologies = [settings_of(builtin(name)) for name in builtin_names()]
    for before, now in itertools.permutations(topologies, 2):
        assert compare(functools.reduce(with_change, compare(before, now), before), now) == []


def test_secret_is_not_shown():
    assert after("first-secret", "other-secret") == ["san.chap.secret was changed"]


def test_delay_is_shown_in_milliseconds():
    assert after("name: r", "name: r\ntiming: {delay: 500ms}")[0].endswith('"500ms"')

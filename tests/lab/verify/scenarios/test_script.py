import pytest

from lab.verify.scenarios.script import Line, parse
from protocol.names import Step


def test_script_parses_into_settings_nodes_and_timed_lines() -> None:
    script = parse(
        "# It promises.\nwith nodes 2 grace 6\n0.5 migrate a to node2 # now\nS6 add node3"
    )

    assert script.nodes == ("node1", "node2")
    assert script.spares == ("node3",)
    assert script.settings["grace"] == "6"
    assert script.lines == (Line(0.5, "migrate a to node2", 3), Line(Step("S6"), "add node3", 4))


def test_evicted_and_readded_node_is_not_a_spare() -> None:
    assert parse("1 evict node3\n9 add node3").spares == ()


def test_unknown_setting_is_rejected() -> None:
    with pytest.raises(ValueError, match="unknown setting cheese"):
        parse("with cheese 3")

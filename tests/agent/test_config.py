import pytest

from agent.config import AgentConfig, Limits
from protocol.names import PAGE_BYTES, Endpoint, NetworkName, NodeName

ENDPOINT = Endpoint(((NetworkName("lan"), "127.0.0.1"),), 3343, 6600)


def test_default_limits_match_windows_2008_r2() -> None:
    assert Limits().rounds_max == 10
    assert Limits().blackout_max_s == 0.05


@pytest.mark.parametrize("name", ["blackout_max_s", "switch_max_s", "listen_max_s"])
def test_limits_reject_zero_duration(name: str) -> None:
    with pytest.raises(ValueError, match=name):
        Limits(**{name: 0.0})  # type: ignore[arg-type]


def test_limits_reject_zero_rounds() -> None:
    with pytest.raises(ValueError, match="at least one round"):
        Limits(rounds_max=0)


def test_config_requires_node_name_address_and_one_page_of_memory() -> None:
    with pytest.raises(ValueError, match="name"):
        AgentConfig(node=NodeName(""), endpoint=ENDPOINT, memory_bytes=PAGE_BYTES)
    with pytest.raises(ValueError, match="address"):
        AgentConfig(node=NodeName("a"), endpoint=Endpoint((), 1, 2), memory_bytes=PAGE_BYTES)
    with pytest.raises(ValueError, match="at least one page"):
        AgentConfig(node=NodeName("a"), endpoint=ENDPOINT, memory_bytes=PAGE_BYTES - 1)

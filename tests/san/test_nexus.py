"""Names of initiator ports."""

import pytest

from san.nexus import Nexus, parse_nexus


def test_nexus_round_trips_through_transport_id() -> None:
    nexus = Nexus("iqn.2026-11.lab:n1,i,0x", "00023d00000a", 2)

    assert parse_nexus(nexus.transport_id, 2) == nexus
    assert parse_nexus("iqn.x,i,0x00023D00000A", 1) == Nexus("iqn.x", "00023d00000a")


@pytest.mark.parametrize("port", ["", "iqn.x", "iqn.x,i,0x1", ",i,0x000000000001"])
def test_malformed_transport_id_is_rejected(port: str) -> None:
    assert parse_nexus(port, 1) is None

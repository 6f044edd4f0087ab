import pytest

from protocol.installation import (
    DEFAULT_INSTALLATION,
    Edition,
    Installation,
    Management,
    parse_management,
)


def test_a_change_leaves_what_it_does_not_name() -> None:
    bare = Installation(Edition.ENTERPRISE, clustering=False, managed_by=())

    now = bare.with_changes(None, {Management.SERVER_MANAGER: True, Management.MMC: True})

    assert now == Installation(
        Edition.ENTERPRISE, False, (Management.MMC, Management.SERVER_MANAGER)
    )
    assert now.with_changes(True, {Management.MMC: False}).managed_by == (
        Management.SERVER_MANAGER,
    )
    assert now.with_changes(True, {}).clustering


def test_ways_are_read_in_any_order_and_strange_ones_are_refused() -> None:
    assert parse_management("Server Manager, MMC") == (Management.MMC, Management.SERVER_MANAGER)
    assert parse_management("") == ()
    with pytest.raises(ValueError, match="Telnet"):
        parse_management("MMC,Telnet")


def test_every_edition_knows_its_kind() -> None:
    core = {edition for edition in Edition if edition.is_core}
    lame = {edition for edition in Edition if not edition.can_cluster}

    assert core == {
        *(Edition.HYPER_V_SERVER, Edition.STANDARD_CORE),
        *(Edition.ENTERPRISE_CORE, Edition.DATACENTER_CORE),
    }
    assert lame == {Edition.STANDARD, Edition.STANDARD_CORE}
    assert DEFAULT_INSTALLATION.edition.full_name == "Hyper-V Server 2008 R2"
    assert Edition.DATACENTER_CORE.full_name == "Windows Server 2008 R2 Datacenter (Server Core)"

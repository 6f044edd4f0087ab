"""Private properties, and what asks before it is done."""

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.commands.test_groups import resource
from tests.cli.fake_api import FakeApi
from tests.cli.powershell.scripting import asked, ps

SETTING = {"order": ["lan"], "exclude": [], "effective": ["lan"], "warnings": [], "warning": ""}
OF_VM = 'Get-ClusterResource "Virtual Machine sql01"'
OF_TYPE = 'Get-ClusterResourceType "Virtual Machine"'


@pytest.fixture
def private(cluster: FakeApi) -> FakeApi:
    row = resource("Virtual Machine sql01")
    row = {**row, "type": "Virtual Machine", "settings": {**row["settings"], "OfflineAction": 1}}
    cluster.say("GET /resources", (200, [row]))
    cluster.say("GET /vms/sql01", (200, {"name": "sql01", "state": "Offline", "saved": True}))
    cluster.say("GET /migration-networks", (200, SETTING))
    cluster.say("PATCH /resources/Virtual%20Machine%20sql01", (200, row))
    cluster.say("PATCH /resources/Virtual Machine sql01", (200, row))
    return cluster


def test_a_saved_vm_and_the_networks_of_all_vms_are_told(private: FakeApi) -> None:
    said = ps(
        private, f"({OF_VM} | Get-ClusterParameter).Value; ({OF_TYPE} | Get-ClusterParameter).Name"
    )

    assert said.out.split() == ["32769", "1", "MigrationNetworkOrder", "MigrationExcludeNetworks"]


def test_the_offline_action_of_a_vm_is_set(private: FakeApi) -> None:
    said = ps(private, f"{OF_VM} | Set-ClusterParameter OfflineAction 0")

    assert (said.code, said.err) == (EXIT_OK, "")
    ((_, body),) = asked(private)
    assert body == {"settings": {"OfflineAction": 0}}


def test_what_is_deleted_is_as_usual_again(private: FakeApi) -> None:
    private.say("PUT /migration-networks", (200, SETTING))

    ps(private, f"{OF_VM} | Set-ClusterParameter OfflineAction -Delete")
    ps(private, f"{OF_TYPE} | Set-ClusterParameter MigrationNetworkOrder -Delete")

    assert [body for _, body in asked(private)] == [
        {"settings": {"OfflineAction": 1}},
        {"order": [], "exclude": []},
    ]


def test_an_order_that_shares_the_network_of_csv_is_set_with_a_warning(private: FakeApi) -> None:
    warning = "Live migration and Cluster Shared Volumes share network csv"
    private.say("PUT /migration-networks", (200, {**SETTING, "warning": warning}))

    said = ps(private, f"{OF_TYPE} | Set-ClusterParameter MigrationNetworkOrder 'csv;lan'")

    assert asked(private) == [("PUT /migration-networks", {"order": ["csv", "lan"], "exclude": []})]
    assert f"WARNING: {warning}" in said.err


@pytest.mark.parametrize(
    ("command", "says"),
    [
        (f"{OF_VM} | Set-ClusterParameter OfflineActions 0", "did you mean OfflineAction?"),
        (f"{OF_VM} | Set-ClusterParameter VmState 2", "no VmState that can be set"),
        ("Set-ClusterParameter OfflineAction 0", "say of what"),
        ("Get-Cluster | Get-ClusterParameter", "neither a resource nor a type"),
    ],
)
def test_what_cannot_be_set_is_said(private: FakeApi, command: str, says: str) -> None:
    said = ps(private, command)

    assert (said.code, says in said.err, asked(private)) == (EXIT_FAILED, True, [])


def test_what_if_tells_and_does_nothing(cluster: FakeApi) -> None:
    said = ps(cluster, "Remove-ClusterNode node1 -WhatIf")

    assert (said.code, asked(cluster)) == (EXIT_OK, [])
    assert "What if: node1 would leave the cluster for good." in said.err
    cluster.say("DELETE /nodes/node1", (200, {}))
    ps(cluster, "Remove-ClusterNode node1 -Confirm:$false")
    assert asked(cluster) == [("DELETE /nodes/node1", {})]

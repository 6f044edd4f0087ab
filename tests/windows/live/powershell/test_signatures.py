"""The same calls with the lenient signatures and with Windows', against one lab."""

import contextlib

import pytest

from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: signatures
personality: 2022
timing: {delay: 250ms, threshold: 80}
properties: {AutoBalancerMode: 0}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes:
  node1: {memory: 1GiB, switches: [external]}
san: {networks: [lan], luns: [{name: data, size: 128MiB, use: volume}]}
vms:
  vm1: {memory: 2MiB, node: node1}
"""
REFUSALS = {
    "AmbiguousParameterSet",
    "CannotConvertArgument",
    "InputObjectNotBound",
    "NamedParameterNotFound",
    "ParameterArgumentValidationError",
    "PositionalParameterNotFound",
    "confirmation-required",
    "unknown-property",
}
SETUP = r"""
$volume = 'C:\ClusterStorage\Volume1'
New-VM off 32MB -Path $volume -SwitchName external -NewVHDPath $volume\a.vhdx -NewVHDSizeBytes 8MB
Checkpoint-VM off before
"""


@pytest.fixture(scope="module")
def open_session(lab, tmp_path_factory):
    """Yield a function that opens a session with the signatures of a strict release, if given."""
    with contextlib.ExitStack() as stack:

        def open_session(release=None, is_strict=True):
            override = ("env", f"HVLAB_STRICT={is_strict:d}", f"HVLAB_RELEASE={release}")
            session = PowerShell(
                lab.api,
                prefix=override if release else (),
                default_node="node1",
                drives=lab.topology.with_name("c"),
                journal=tmp_path_factory.mktemp("journal"),
                environ=lab.env,
            )
            return stack.enter_context(session)

        yield open_session


@pytest.fixture(scope="module")
def lenient(open_session):
    session = open_session()
    session(SETUP)
    return session


@pytest.fixture(scope="module")
def strict(open_session, lenient):
    session = open_session("2022")
    session("Import-Module Hyper-V, FailoverClusters")
    return session


@pytest.mark.parametrize(
    ("call", "named"),
    [
        ("Start-ClusterGroup vm1 -Confirm:$false", "-Confirm"),
        ("Start-ClusterGroup vm1, vm1", "-Name"),
        ("Get-ClusterGroupSet -Cluster node1", "-Cluster"),
        ("Get-VMHardDiskDrive off IDE 0", "-ControllerType"),
        ("Get-VMNetworkAdapterVlan -VM (Get-VM off) -ComputerName node1", "-ComputerName"),
        ("Set-VM off -Setting @{ tags = 'a' }", "-Setting"),
        ("Set-VMMemory off -StartupBytes $null", "-StartupBytes"),
        ("'node1' | Enable-VMMigration", "-ComputerName"),
        ("(Get-Cluster).MigrationStreams = 1", "MigrationStreams"),
        ("New-VMSwitch s -SwitchType Private | Remove-VMSwitch -Confirm:$false", "-Force"),
        ("New-ClusterGroupSet s | Remove-ClusterGroupSet", "-Confirm:$false"),
    ],
)
def test_call_that_windows_refuses_is_a_gap_or_an_error(lenient, strict, call, named):
    result = lenient.run(call)

    assert (result.errors, result.warnings) == ([], [])
    assert [(gap["kind"], named in gap["message"]) for gap in result.gaps] == [
        ("not-on-windows", True)
    ]
    (error,) = strict.run(call).errors
    assert error["code"] in REFUSALS


@pytest.mark.parametrize(
    ("call", "output"),
    [
        ("('off', 'vm1' | Get-VM).Name", ["off", "vm1"]),
        ("(Get-ClusterGroup vm1 | Start-ClusterGroup | Get-VM).Name", ["vm1"]),
        ("(Get-VMHardDiskDrive off | Get-VHD).Size", [8 << 20]),
        ("(Get-VM off | Select-Object VMId | Get-VHD).Size", [8 << 20]),
        ("Get-VMHardDiskDrive off | Set-VMHardDiskDrive -ResourcePoolName Primordial", []),
        ("Set-VMNetworkAdapter off -VmmqEnabled $false -FixSpeed10G Off", []),
        ("(Set-VMProcessor off -Maximum 7 -Passthru).Maximum", [7]),
        ("(Get-VMHost node1).Name; (Get-VMHost -CimSession node1).Name", ["node1"] * 2),
        ("Add-VMMigrationNetwork 10.9.0.0/24 -Passthru | Remove-VMMigrationNetwork", []),
        ("Restore-VMSnapshot before off -Confirm:$false", []),
        ("Get-ClusterGroupSet none* -CimSession node1 -ThrottleLimit 4", []),
        ("(Wait-VM vm1 -Passthru).Name", ["vm1"]),
        ("(Get-VMHostNumaNode).MemoryTotal", [1024]),
        ("(Get-VMFloppyDiskDrive off).VMName; (Get-VMVideo off).VMName", ["off"] * 2),
        ("Get-VMSwitchTeam; Get-VMConnectAccess; Get-ClusterVMMonitoredItem vm1", []),
        ("Get-VMNetworkAdapterTeamMapping off; Get-VMNetworkAdapterRoutingDomainMapping", []),
        (
            """try { Get-VM no -ErrorAction Stop }
            catch [Microsoft.HyperV.PowerShell.VirtualizationException] { 1 }""",
            [1],
        ),
        (
            """$id = (New-VMGroup a VMCollectionType).InstanceId; Rename-VMGroup a b
            (Get-VMGroup -Id $id).Name; Remove-VMGroup -Id $id -Force""",
            ["b"],
        ),
    ],
)
def test_call_that_windows_takes_works_without_a_word(lenient, strict, call, output):
    for session in (lenient, strict):
        result = session.run(call)

        assert (result.output, result.errors, result.warnings, result.gaps) == (output, [], [], [])


def test_wait_for_a_vm_that_is_off_times_out(lenient):
    assert [error["code"] for error in lenient.run("Wait-VM off -Timeout 1").errors] == ["timeout"]


def test_unconfirmed_restore_gives_advice_that_works_on_windows(lenient, strict):
    for session in (lenient, strict):
        (error,) = session.run("Restore-VMSnapshot before off").errors

        assert "-Confirm:$false" in error["message"]
        assert "-Force" not in error["message"]


def test_error_has_the_id_of_windows_only_with_strict_signatures(lenient, strict):
    script = "try { Get-VM no -ErrorAction Stop } catch { $_.FullyQualifiedErrorId }"

    assert lenient(script) == ["unknown-vm,Microsoft.HyperV.PowerShell.Commands.GetVM"]
    assert strict(script) == ["InvalidParameter,Microsoft.HyperV.PowerShell.Commands.GetVM"]


def test_what_if_preference_does_not_hold_back_a_cmdlet_without_what_if(lenient, strict):
    script = "$WhatIfPreference = $true; (New-ClusterAffinityRule made).Name"

    assert [gap["kind"] for gap in lenient.run(script).gaps] == ["not-on-windows"]
    assert strict(script) == ["made"]


def test_default_has_its_type_and_is_a_gap(lenient, strict):
    for session in (lenient, strict):
        result = session.run("(Get-VM off).SizeOfSystemFiles.GetType().Name")

        assert (result.output, [gap["kind"] for gap in result.gaps]) == (["Int64"], ["default"])


def test_every_value_of_the_catalogue_converts_to_its_type(strict):
    values = strict("""
        foreach ($module in [Hvlab.Catalogue]::ModuleNames) {
            Import-Module $module
            foreach ($row in [Hvlab.Catalogue]::Rows($module).Where({ $_.Kind -eq 'type' })) {
                foreach ($property in $row.Children.Where({ $_.Has('value') })) {
                    $type = ([type]$row.Name).GetProperty($property.Name).PropertyType
                    $convert = [Hvlab.DerivedProperty].GetMethod('Constant')
                    "$($convert.MakeGenericMethod($type).Invoke($null, $property.Option('value')))"
                }
            }
        }""")

    assert "Primordial" in values
    assert all(values)


@pytest.fixture(scope="module")
def early(open_session):
    return open_session("2012r2")


def test_earlier_release_lacks_what_came_later(early):
    parameters = early("(Get-Command Set-VM).Parameters.Keys")
    commands = early("(Get-Command New-VMGroup, Get-VMFirmware -ErrorAction Ignore).Name")

    assert {"Notes", "CheckpointType", "CimSession"} & set(parameters) == {"Notes"}
    assert commands == ["Get-VMFirmware"]


@pytest.fixture(scope="module")
def early_lenient(open_session):
    return open_session("2012r2", is_strict=False)


@pytest.mark.parametrize(
    ("expression", "value", "release"),
    [
        ("(Get-Cluster).ClusterFunctionalLevel", "11", "2016"),
        ("(Get-Cluster).ResiliencyDefaultPeriod", "240", "2016"),
        ("(Get-ClusterGroup vm1).ResiliencyPeriod", "4294967295", "2016"),
        ("Get-ClusterNode | ForEach-Object StatusInformation", "Normal", "2016"),
        ("(Get-VM off).LockOnDisconnect", "Off", "2016"),
        ("(Get-VM off).AutomaticCheckpointsEnabled", "False", "2019"),
    ],
)
def test_property_of_a_later_release_is_a_gap_and_null_if_strict(
    strict, early, early_lenient, expression, value, release
):
    script = f'$value = {expression}; "$value"'

    for session, expected in ((early, ""), (early_lenient, value)):
        result = session.run(script)

        assert (result.output, result.errors, result.warnings) == ([expected], [], [])
        assert [(gap["kind"], release in gap["message"]) for gap in result.gaps] == [
            ("not-on-windows", True)
        ]
    current = strict.run(script)
    assert (current.output, current.gaps) == ([value], [])


def test_property_of_a_later_release_is_neither_listed_nor_settable(strict, early):
    listing = early.run("Get-Cluster | Format-List * | Out-String")
    (error,) = early.run("(Get-Cluster).QuarantineThreshold = 9").errors

    assert "DrainOnShutdown" in listing.output[0]
    assert listing.gaps == []
    assert "QuarantineThreshold" not in listing.output[0]
    assert error["code"] == "unknown-property"
    assert strict("(Get-Cluster).QuarantineThreshold") == [3]


@pytest.fixture(scope="module", params=["2008r2", "2012", "2016", "2019"])
def other_release(open_session, request):
    return open_session(request.param)


def test_modules_compile_and_list_their_objects_in_every_strict_release(other_release):
    script = "Get-Cluster; Get-ClusterNode; Get-ClusterGroup vm1; Get-VMHost; Get-VM vm1"

    result = other_release.run(script)

    assert (len(result.output), result.errors, result.gaps) == (5, [], [])


@pytest.mark.parametrize(
    ("call", "named"),
    [
        ("New-VM off 32MB", "already exists"),
        ("Rename-VM off vm1", "already exists"),
        ("New-VM 'Cluster Group' 32MB", "reserved"),
        ("Get-VMHardDiskDrive off | Remove-VMHardDiskDrive", "Checkpoints"),
        ("Set-VMHost -MaximumVirtualMachineMigrations 100", "100"),
    ],
)
def test_silenced_limit_of_hvlab_is_a_gap(strict, call, named):
    result = strict.run(f"{call} -ErrorAction Ignore")

    assert [(gap["kind"], named in gap["message"]) for gap in result.gaps] == [("missing", True)]


def test_import_beside_the_original_fails_as_on_windows_without_a_gap(lenient):
    lenient(r"Export-VM off C:\exports")

    result = lenient.run(r"Import-VM C:\exports\off -Copy")

    assert ([error["code"] for error in result.errors], result.gaps) == (["vm-exists"], [])

"""The catalogue's format, and that it agrees with the modules and with what is derived from it."""

import re

import pytest

from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.switches import SWITCH_SETTINGS
from protocol.vm_settings.table import SETTINGS
from tests.support.catalogue import MODULES, NO_LAB, ROOT, derived_files, of_kind, read_rows
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.windows.live.recordings import RECORDINGS

pytestmark = [needs_pwsh, pytest.mark.live]


@pytest.fixture(scope="module")
def ps():
    with PowerShell(NO_LAB) as session:
        session("Import-Module Hyper-V, FailoverClusters")
        yield session


def descendants(rows):
    for row in rows:
        yield row
        yield from descendants(row["Children"])


def test_manifests_and_coverage_tables_are_current(ps):
    for path, content in derived_files(ps).items():
        assert path.read_text() == content, "run make docs"


@pytest.mark.parametrize("release", RECORDINGS)
def test_property_whose_source_is_a_recording_agrees_with_it(ps, release):
    """tests/windows/live/powershell/test_recordings.py compares these values with a lab."""
    agreeing = {
        name
        for recorded in RECORDINGS[release].values()
        for name in recorded.values.keys() - recorded.differences.keys()
    }
    properties = [
        row for module in MODULES for row in of_kind(descendants(read_rows(ps, module)), "property")
    ]

    credited = {
        row["Name"]
        for row in properties
        for line in (row, *row["Children"])
        if line["Options"].get("source") == f"recorded-{release}"
    }

    assert credited
    assert credited <= agreeing


@pytest.mark.parametrize("module", MODULES)
def test_rows_have_only_documented_options(ps, module):
    documented = re.findall(
        r"`([a-z-]+)=?`", (ROOT / "windows/pwsh/catalogue/README.md").read_text()
    )
    rows = [row for row in read_rows(ps, module) if row["Kind"] in ("cmdlet", "group", "type")]

    used = {option.removeprefix("no-") for row in descendants(rows) for option in row["Options"]}

    assert used - set(documented) == set()


@pytest.mark.parametrize("module", MODULES)
def test_every_parameter_that_is_said_to_work_reaches_the_body(ps, module):
    sources = (ROOT / "windows/pwsh/modules" / module).rglob("*.cs")
    read_by_name = {
        name for path in sources for name in re.findall(r'Given\("(\w+)"\)', path.read_text())
    }
    properties = ps(f"""
        foreach ($cmdlet in Get-Command -Module {module} -CommandType Cmdlet) {{
            $names = $cmdlet.ImplementingType.BaseType.GetProperties().Name
            foreach ($name in $names) {{ "$cmdlet -$name" }}
        }}""")

    expected = {
        f"{cmdlet['Name']} -{parameter['Options'].get('to', parameter['Name'])}"
        for cmdlet in of_kind(read_rows(ps, module), "cmdlet")
        if cmdlet["State"] != "refused"
        for parameter in cmdlet["Parameters"]
        if parameter["State"] not in ("ignored", "refused")
        and "setting" not in parameter["Options"]
        and parameter["Name"] not in read_by_name
    }

    assert expected - set(properties) == set()


@pytest.mark.parametrize("module", MODULES)
def test_only_generated_properties_are_limited_to_releases(ps, module):
    properties = of_kind(descendants(read_rows(ps, module)), "property")

    limited = [row for row in properties if {"since", "until", "extension"} & set(row["Options"])]

    assert limited
    assert [row["Name"] for row in limited if row["Type"] is None] == []


@pytest.mark.parametrize("module", MODULES)
def test_rows_of_a_type_are_its_properties(ps, module):
    differences = ps(f"""
        foreach ($row in [Hvlab.Catalogue]::Rows('{module}') | Where-Object Kind -eq type) {{
            $properties = ([type]$row.Name).GetProperties()
            $own = $properties.Where({{ $_.DeclaringType.FullName -eq $row.Name }}).Name
            $own | ? {{ $_ -and $_ -notin $row.Children.Name -and $_ -notlike 'Known*' }} |
                % {{ "$($row.Name).$_ has no row" }}
            $row.Children | ? Name -notin $properties.Name |
                % {{ "$($row.Name).$($_.Name) does not exist" }}
        }}""")

    assert differences == []


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("  -Name string real", "indent"),
        ("        -Name string real", "indent"),
        ("cmdlet Get-B rael", "Get-B needs a state"),
        ('    -Name string real alias="a', "quote"),
    ],
)
def test_malformed_row_is_reported_with_its_line(ps, line, cause):
    script = f"[Hvlab.CatalogueText]::Parse('cmdlet Get-A real\n{line}', 'a.txt')"

    (error,) = ps.run(script).errors

    assert "a.txt, line 2" in error["message"]
    assert cause in error["message"]


@pytest.mark.parametrize(
    ("call", "named"),
    [
        ("Set-VMVideo vm1 -ResolutionType Single", "Set-VMVideo"),
        ("Add-ClusterResource r -ResourceType 'IP Address' -Group g", "Add-ClusterResource"),
        ("Suspend-VMReplication vm1 -Any 1", "Suspend-VMReplication"),
        ("Move-ClusterGroup vm1 -IgnoreAffinityRule", "-IgnoreAffinityRule"),
        ("Move-VMStorage vm1 -VirtualMachinePath a -SnapshotFilePath b", "-SnapshotFilePath"),
        ("Get-VHD -DiskNumber 0", "Get-VHD -DiskNumber"),
        ("Set-VHD a.vhdx -ResetDiskIdentifier:$false", "Set-VHD -ResetDiskIdentifier"),
        ("Add-VMNetworkAdapter vm1 -ResourcePoolName gold", "-ResourcePoolName"),
    ],
)
def test_what_is_refused_binds_and_fails_by_name(ps, call, named):
    (error,) = ps.run(call).errors

    assert error["code"] == "not-supported"
    assert named in error["message"]


def test_script_check_knows_the_settings_whose_values_are_refused(ps):
    table = SETTINGS | ADAPTER_SETTINGS | SWITCH_SETTINGS | HOST_SETTINGS
    for row in descendants(read_rows(ps, "Hyper-V")):
        setting = table.get(row["Options"].get("setting"))
        is_own_folder_accepted = row["Name"] == "SnapshotFileLocation"
        is_in_a_rule = row["Name"] == "IsolationID"
        if row["Kind"] != "parameter" or row["State"] != "stored" or setting is None:
            continue
        is_refused = setting.unemulated is not None and not setting.unemulated.only_linux
        if not (is_own_folder_accepted or is_in_a_rule):
            assert ("harmless" in row["Options"]) == is_refused, row["Name"]


def test_refused_cmdlet_has_the_parameters_of_windows(ps):
    parameters = ps("(Get-Command Add-ClusterResource).Parameters.Keys")

    assert {"Name", "Group", "ResourceType"} <= set(parameters)

"""A new strict lab reads as two real clusters did, apart from the listed differences."""

import json

import pytest

from tests.live.cli import Cli
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.windows.live.recordings import RECORDINGS

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: recorded
personality: {release}
strict: true
networks:
  management: {{subnet: 10.0.1.0/24, gateway: true}}
  storage: {{subnet: 10.0.8.0/24, role: None}}
nodes:
  node1: {{memory: 2GiB, switches: [external]}}
coordinator: {{networks: [management]}}
san:
  luns: [{{name: data1, size: 64MiB, use: volume}}]
vms:
  "on": {{memory: 2MiB, switch: external}}
"""

NEW_VMS = r"""
New-VM off 1GB -SwitchName external -NewVHDPath C:\VMs\off.vhdx -NewVHDSizeBytes 127GB
New-VM second 32MB -Generation 2 -SwitchName external
"""

READ = """
function plain($value) {{
    if ($value -is [enum]) {{ @{{ name = "$value"; number = [long]$value }} }}
    elseif ($value -is [Collections.IList]) {{ , @(foreach ($item in $value) {{ plain $item }}) }}
    elseif ($null -eq $value -or $value.GetType().IsPrimitive) {{ $value }}
    else {{ "$value" }}
}}
$object = & {{ {expression} }}
$values = @{{}}
foreach ($name in -split '{names}') {{ $values[$name] = plain $object.$name }}
$lacking = @(-split '{own}' | Where-Object {{ $_ -and -not $object.PSObject.Properties[$_] }})
@{{ values = $values; lacking = $lacking }} | ConvertTo-Json -Depth 5 -Compress
"""


@pytest.fixture(scope="module", params=RECORDINGS)
def session(request, tmp_path_factory):
    """The release, and a shell in a new lab of that release."""
    release = request.param
    lab = Cli(tmp_path_factory.mktemp("lab"), TOPOLOGY.format(release=release))
    with lab.running():
        (row,) = lab.data("list")
        drives = tmp_path_factory.mktemp("c")
        with PowerShell(row["api"], default_node="node1", drives=drives, environ=lab.env) as ps:
            ps(NEW_VMS)
            yield release, ps


def as_recorded(value, recorded):
    """Return the value with each enum in the form that the recording has."""
    if isinstance(value, list):
        return [as_recorded(item, None) for item in value]
    if isinstance(value, dict):
        return value["name"] if isinstance(recorded, str) else value["number"]
    return value


def compare(ps, recorded):
    """Return the values that differ from the recording, and the names that the object lacks."""
    names = " ".join(recorded.values)
    script = READ.format(expression=recorded.expression, names=names, own=recorded.own)
    reply = json.loads(ps.one(script))
    differences = {}
    for name, expected in recorded.values.items():
        value = as_recorded(reply["values"][name], expected)
        if value != expected:
            differences[name] = value
    return differences, reply["lacking"]


def test_objects_have_the_recorded_properties_and_values(session):
    release, ps = session
    objects = RECORDINGS[release]

    found = {name: compare(ps, recorded) for name, recorded in objects.items()}

    assert found == {name: (recorded.differences, []) for name, recorded in objects.items()}

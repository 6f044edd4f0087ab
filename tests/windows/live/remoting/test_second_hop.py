"""In a strict lab, a remote session reaches a further node only with credentials.

Its WinRM endpoints also refuse what Windows refuses by default.
"""

import pytest
from requests_credssp.exceptions import AuthenticationException, NTStatusException
from winrm.exceptions import WinRMError, WinRMTransportError

from tests.support.pwsh import PowerShell, needs_pwsh
from tests.windows.live.winrm_clients import invoke, pywinrm, runspace_pool, winrm_lab

pytestmark = [pytest.mark.live, needs_pwsh]

CREDENTIAL = "[pscredential]::new('Administrator', [securestring]::new())"
HOP = "Get-Service vmms -ComputerName node1"


def outcome(command):
    """Return a script that outputs "ok", or the code of the command's error."""
    return f"try {{ $null = {command} -ErrorAction Stop; 'ok' }} catch {{ $_.Exception.Code }}"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    options = {"personality": 2022, "strict": True, "accept_gaps": ["second-hop node1"]}
    with winrm_lab(tmp_path_factory.mktemp("home"), nodes=2, **options) as lab:
        yield lab


@pytest.fixture
def ps(lab, tmp_path):
    with PowerShell(lab.api, default_node="node1", drives=tmp_path) as ps:
        yield ps


def test_remote_session_needs_credentials_for_another_node(ps):
    expected = {
        HOP: "second-hop",
        "Get-VM -ComputerName node1": "second-hop",
        "Get-VM -CimSession node1": "second-hop",
        "Get-CimInstance Win32_Service -CimSession node1": "second-hop",
        "Get-ClusterNode -Cluster node1": "second-hop",
        "Invoke-Command node1 { 1 }": "second-hop",
        "Get-ClusterLog": "second-hop",
        "Get-VM -ComputerName node2": "ok",
        "Get-ClusterNode node1": "ok",
        "Test-Connection node1 -Count 1": "ok",
        f"Get-VM -ComputerName node1 -Credential ({CREDENTIAL})": "ok",
        f"Get-VM -CimSession (New-CimSession node1 ({CREDENTIAL}))": "ok",
    }
    outcomes = ps(f"Invoke-Command node2 {{ {'; '.join(map(outcome, expected))} }}")
    assert dict(zip(expected, outcomes, strict=True)) == expected


def test_share_of_another_node_needs_a_drive_with_credentials(ps):
    share = r"\\node1\c$\Temp"
    ps("Enter-PSSession node2")
    assert (
        "second hop" in ps.run(rf"[IO.File]::WriteAllText('{share}\a', 'x')").errors[0]["message"]
    )
    assert ps.run(rf"Set-Content {share}\a x").errors
    ps(rf"New-PSDrive S FileSystem {share} -Credential ({CREDENTIAL}); Add-Content {share}\a y")
    assert ps(r"Exit-PSSession; Get-Content C:\Temp\a") == ["y"]


def test_credssp_needs_both_roles_and_then_allows_the_hop(ps):
    connect = outcome(
        f"Invoke-Command node2 {{ {HOP} }} -Authentication CredSSP -Credential ({CREDENTIAL})"
    )
    assert ps(connect) == ["credssp-disabled"]
    ps("Enable-WSManCredSSP Client node* -Force")
    assert "wsman/node*" in ps("Get-WSManCredSSP")[0]
    assert ps(connect) == ["credssp-disabled"]
    ps("Enter-PSSession node2; Enable-WSManCredSSP Server -Force")
    assert ps(f"{outcome(HOP)}; Exit-PSSession; {connect}") == ["second-hop", "ok"]
    assert ps(f"Disable-WSManCredSSP Client; {connect}") == ["credssp-disabled"]


def test_winrm_clients_make_the_hop_with_credssp(lab):
    endpoint = lab.endpoint("node2")
    with pywinrm(endpoint, "credssp") as session, pytest.raises(AuthenticationException):
        session.run_cmd("hostname")
    with runspace_pool(endpoint) as pool:
        invoke(pool, "Enable-WSManCredSSP Server -Force")
        assert invoke(pool, outcome(HOP)) == ["second-hop"]

    with runspace_pool(endpoint, "credssp") as pool:
        assert invoke(pool, outcome(HOP)) == ["ok"]
        several_parts = "x" * 600_000
        assert invoke(pool, "$input", [several_parts]) == [several_parts]
    with pywinrm(endpoint, "credssp") as session:
        assert session.run_ps(outcome(HOP)).std_out.strip() == b"ok"
    wrong = (endpoint.user, "wrong")
    with pywinrm(endpoint, "credssp", auth=wrong) as session, pytest.raises(NTStatusException):
        session.run_cmd("hostname")


def opens_shell(endpoint, transport, **options):
    with pywinrm(endpoint, transport, **options) as session:
        try:
            session.protocol.close_shell(session.protocol.open_shell())
        except (WinRMError, WinRMTransportError):
            return False
    return True


def test_basic_and_unencrypted_messages_are_refused_until_they_are_allowed(lab):
    endpoint = lab.endpoint("node1")
    assert not opens_shell(endpoint, "basic", https=True)
    assert not opens_shell(endpoint, "ntlm", message_encryption="never")
    assert opens_shell(endpoint, "ntlm", message_encryption="never", https=True)

    with runspace_pool(endpoint) as pool:
        invoke(pool, """winrm set winrm/config/service/auth '@{Basic="true"}'""")
        assert opens_shell(endpoint, "basic", https=True)
        assert not opens_shell(endpoint, "basic")

        invoke(pool, """winrm set winrm/config/service '@{AllowUnencrypted="true"}'""")
        assert opens_shell(endpoint, "basic")
        assert "    AllowUnencrypted = true" in invoke(pool, "winrm get winrm/config/service")

        invoke(pool, """winrm set winrm/config/service/auth '@{Basic="false"}'""")
        assert not opens_shell(endpoint, "basic")

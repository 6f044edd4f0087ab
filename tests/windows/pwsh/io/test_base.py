"""The base assembly against a fake API: the client, errors, --json and Windows emulation."""

import pytest

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_NO_API, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error, serving
from tests.support.polling import wait_for
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = needs_pwsh

SETUP = """
function global:Path($format) {
    [Runtime.CompilerServices.FormattableStringFactory]::Create($format, $args)
}
"""


def installation(node, clustering=True, remote=True):
    return {
        "node": node,
        "member": clustering,
        "failover_clustering": clustering,
        "remote_management": {"PowerShell": remote},
        "addresses": {"management": f"127.0.1.{node[-1]}"},
    }


@pytest.fixture(scope="module")
def server():
    with serving(FakeApi()) as fake:
        yield fake


@pytest.fixture(scope="module")
def session(server, tmp_path_factory):
    drives = tmp_path_factory.mktemp("drives")
    with PowerShell(server.url, default_node="node1", drives=drives) as ps:
        ps(SETUP)
        yield ps


@pytest.fixture
def ps(session, server):
    server.answers.clear()
    server.asked.clear()
    nodes = [
        installation("node1"),
        installation("bare2", False),
        installation("shut3", True, False),
    ]
    server.respond("GET /installations", (200, nodes))
    members = [{"name": name} for name in ("node1", "shut3", "dead4")]
    server.respond("GET /clusters", (200, [{"name": "C1", "nodes": members}]))
    session(f"$env:HVLAB_API = '{server.url}'; $env:HVLAB_TOKEN = ''")
    return session


def codes(result):
    return [error["code"] for error in result.errors]


@pytest.mark.parametrize("name", ["a/b", "..", "a?b=c#d", "it's $x *", "100%2F", "größe", "a\rb"])
def test_names_stay_one_segment_of_the_path(ps, server, name):
    server.answers[f"GET /vms/{name}/why"] = [(200, {})]  # the name is decoded, so may have a /
    quoted = name.replace("'", "''")

    ps(f"[Hvlab.Api]::Lab.Get((Path '/vms/{{0}}/why' '{quoted}'))")

    assert server.asked == [(f"GET /vms/{name}/why", {})]


@pytest.mark.parametrize(
    ("status", "code", "exit_code", "attempts"),
    [
        (409, "node-busy", EXIT_FAILED, 1),
        (422, "bad-request", EXIT_USAGE, 1),
        (504, "unknown-outcome", EXIT_INCONCLUSIVE, 1),
        (0, "inconclusive", EXIT_INCONCLUSIVE, 1),
        (503, None, EXIT_OK, 2),
    ],
)
def test_write_is_retried_only_if_it_definitely_had_no_effect(
    ps, server, status, code, exit_code, attempts
):
    server.respond("POST /vms/a/make-ha", (status, error(code or "no-leader", "No.")), (200, {}))

    result = ps.run("[Hvlab.Api]::Lab.Post((Path /vms/a/make-ha), $null)")

    assert (codes(result), result.exit_code) == ([code] if code else [], exit_code)
    assert len(server.bodies("POST /vms/a/make-ha")) == attempts


def test_client_finds_the_leader_and_sends_the_token(ps, server):
    with serving(FakeApi()) as follower:
        follower.respond("GET /status/summary", (200, {"leader": "a", "leader_api": server.url}))
        follower.respond("POST /vms/a/make-ha", (421, error("not-leader", "No.")))
        server.respond("GET /status/summary", (200, {"leader": "a"}))
        server.respond("POST /vms/a/make-ha", (200, {}))
        for urls in (follower.url, f"http://127.0.0.1:1, {follower.url},{server.url}/api/v1/"):
            ps(f"$env:HVLAB_API = '{urls}'; $env:HVLAB_TOKEN = ' secret '")
            ps("[Hvlab.Api]::Lab.Post((Path /vms/a/make-ha), $null)")

    assert (
        len(follower.bodies("POST /vms/a/make-ha")),
        len(server.bodies("POST /vms/a/make-ha")),
    ) == (1, 2)
    assert server.credentials == "Bearer secret"


def test_missing_api_exits_with_3_and_hides_credentials(ps):
    result = ps.run("$env:HVLAB_API = 'http://me:secret@127.0.0.1:1'; Get-Service")

    assert (codes(result), result.exit_code) == (["no-api"], EXIT_NO_API)
    assert "secret" not in result.errors[0]["message"]


@pytest.mark.parametrize("command", ["Test-Path", "Get-ChildItem -Name", "Get-ItemProperty"])
def test_registry_that_cannot_be_read_names_the_cause(ps, server, command):
    server.respond("GET /installations", (403, error("forbidden", "wrong token")))

    result = ps.run(rf"{command} HKLM:\SOFTWARE")

    assert (result.output, codes(result)) == ([], ["forbidden"])


@pytest.mark.parametrize(
    ("script", "exit_code"),
    [
        ("Get-Item /nothing; 1", 0),
        ("1; Get-Item /nothing", 1),
        ("throw 'x'; 1", 1),
        ("exit 9", 9),
        ("try { Get-Item /nothing -ErrorAction Stop } catch { }; if ($false) { throw }", 0),
        ("Get-Item /nothing; if ($false) { throw }", 0),
        ("foreach ($one in 1) { Get-Item /nothing }", 1),
    ],
)
def test_exit_code_is_that_of_the_last_statement(ps, script, exit_code):
    assert ps.run(script).exit_code == exit_code


def test_json_shows_enums_as_names_and_formatted_output_as_text(ps):
    output = ps("""
        [pscustomobject]@{Day = [DayOfWeek]1; List = 1, 2.5, $null; Table = @{a = $true}}
        [double]::NaN; [uint64]::MaxValue; [pscustomobject]@{A = 1} | Format-Table
        $loop = @{}; $loop.Self = $loop; $loop
    """)

    assert output[0] == {"Day": "Monday", "List": [1, 2.5, None], "Table": {"a": True}}
    assert output[1:4] == ["NaN", 2**64 - 1, "A\n-\n1\n"]
    assert "Self" in output[4]


def test_power_cmdlets_are_hvlabs_in_every_runspace(ps):
    """Only looks the commands up. test_pwsh_node.py runs them, without root's rights."""
    output = ps("""
        $look = {
            $names = 'Restart-Computer', 'Stop-Computer'
            $names += $names -replace '^', 'Microsoft.PowerShell.Management\\'
            $names.ForEach({ (Get-Command $_).ImplementingType.Namespace }) -join ' '
        }
        & $look
        Import-Module Microsoft.PowerShell.Management -Force; & $look
        [powershell]::Create().AddScript($look).Invoke()
        $pool = [runspacefactory]::CreateRunspacePool(); $pool.Open()
        $pooled = [powershell]::Create(); $pooled.RunspacePool = $pool
        $pooled.AddScript($look).Invoke(); $pool.Close()
        "$look" | ForEach-Object -Parallel { Invoke-Expression $_ }
        Start-ThreadJob $look | Receive-Job -Wait -AutoRemoveJob
        Start-Job $look | Receive-Job -Wait -AutoRemoveJob
        Invoke-Command -ComputerName node1 $look
        $null | powershell.exe -NoProfile -Command $look
    """)

    assert output == [" ".join(["Hvlab.Windows"] * 4)] * 9
    sources = ps("foreach ($one in 'shutdown', 'reboot', 'poweroff') { (gcm $one).Source }")
    assert all("/modules/Hvlab-" in source for source in sources)


def test_remote_sessions_have_their_own_state_and_their_nodes_features(ps):
    result = ps.run("""
        $here = 'sent'
        $session = New-PSSession BARE2.hvlab.test, shut3, nod1
        Invoke-Command $session { $kept = "$env:COMPUTERNAME $using:here" }
        1 | Invoke-Command $session { "$kept $input" }
        Invoke-Command $session { Get-ClusterNode }
        $kept; (Get-PSSession).Count; $session | Remove-PSSession
    """)

    assert result.output == ["bare2 sent 1", None, 1]
    assert codes(result) == ["remoting-disabled", "unknown-node", "feature-missing"]
    assert "hvlab sconfig shut3" in result.errors[0]["message"]
    assert "'node1'" in result.errors[1]["message"]


@pytest.mark.parametrize("target", ["-VMName web01", "-VMId (New-Guid)"])
def test_session_with_a_vm_fails_with_a_remoting_error_that_names_powershell_direct(ps, target):
    result = ps.run(f"""
        $user = @{{ Credential = [pscredential]::new('admin', [securestring]::new()) }}
        1 | Invoke-Command {target} @user {{ 'never' }}
        New-PSSession {target} @user
        try {{ New-PSSession {target} @user -ErrorAction Stop }}
        catch [Management.Automation.Remoting.PSRemotingDataStructureException] {{ 'caught' }}
        Enter-PSSession {target} @user; 'never'
    """)

    assert result.output == ["caught"]
    assert codes(result) == ["not-supported"] * 3
    assert all("PowerShell Direct" in error["message"] for error in result.errors)


def test_cluster_module_is_absent_until_the_feature_is_installed(ps, server):
    probe = """Invoke-Command $bare {
        $quiet = @{ ErrorAction = 'SilentlyContinue' }
        $(  @(Get-Cluster @quiet; 'x' | Get-ClusterNode -Cluster c1 @quiet).Count
            @(Get-Command Get-Cluster @quiet).Count
            @(Get-Module -ListAvailable FailoverClusters, Hyper-V).Count
            try { Get-ClusterGroup a -ErrorAction Stop }
            catch { $_.FullyQualifiedErrorId.Split(',')[0] }
            Import-Module FailoverClusters @quiet; @(Get-Module FailoverClusters).Count
            try { Get-Cluster -ErrorAction Stop } catch { $_.FullyQualifiedErrorId.Split(',')[0] }
        ) -join ' '
    }"""
    ps("$global:bare = New-PSSession bare2")
    assert ps(probe) == ["0 0 1 feature-missing 0 feature-missing"]

    server.respond("GET /installations", (200, [{**installation("bare2"), "member": False}]))
    assert ps(probe) == ["0 1 2 no-cluster 1 no-cluster"]
    ps("$bare | Remove-PSSession")


def test_session_breaks_when_its_node_goes_away(ps, server):
    ps("$global:session = New-PSSession node1")
    server.respond("GET /installations", (200, []))

    result = ps.run("Invoke-Command $session { Start-Sleep 200 }")

    # PowerShell sets the state on the transport's thread, which may be behind the failed command.
    state = wait_for(lambda: ps.one("$session.State"), lambda state: state != "Opened")
    assert state == "Broken"
    assert "node1" in result.errors[0]["message"]
    ps("$session | Remove-PSSession")


def test_enter_pssession_in_a_script_changes_the_node_or_ends_the_script(ps):
    result = ps.run("""
        Enter-PSSession bare2; $env:COMPUTERNAME; 1 > C:\\Temp\\there; Get-ClusterNode
        Exit-PSSession; $env:COMPUTERNAME; Test-Path C:\\Temp\\there
        Enter-PSSession shut3; 'never'
    """)

    assert result.output == ["bare2", "node1", False]
    assert codes(result) == ["feature-missing", "remoting-disabled"]


def test_windows_aliases_and_the_administrator_check(ps):
    output = ps("""
        3, 10, 2 | sort | select -Last 4; sleep 0; (mkdir C:\\Temp\\new).Name; (ls c:\\temp).Name
        $identity = [Security.Principal.WindowsIdentity]::GetCurrent()
        $me = [Security.Principal.WindowsPrincipal]$identity
        $me.IsInRole([Security.Principal.WindowsBuiltInRole]::Administrator); hostname
    """)

    assert output == [2, 3, 10, "new", "new", True, "node1"]


def test_only_nodes_that_answer_pass_test_connection(ps):
    result = ps.run("Test-Connection node1, 127.0.1.2, dead4, elsewhere -Quiet")

    assert result.output == [True, True, False, False]
    assert ["elsewhere" in warning for warning in result.warnings] == [True]


def test_feature_is_installed_once(ps, server):
    server.respond("PATCH /nodes/bare2/installation", (200, installation("bare2")))

    output = ps("""
        (Get-WindowsFeature Failover-Clustering -ComputerName bare2).Installed
        Add-WindowsFeature Failover-Clustering -ComputerName bare2 -WhatIf
        (Add-WindowsFeature Hyper-V, Failover-Clustering -ComputerName bare2).ExitCode
        (Install-WindowsFeature Hyper-V, Failover-Clustering).ExitCode
    """)

    assert output == [False, "Success", "NoChangeNeeded"]
    assert server.bodies("PATCH /nodes/bare2/installation") == [{"failover_clustering": True}]
    refused = ps.run("Remove-WindowsFeature Hyper-V; Get-WindowsFeature Web-Server")
    assert codes(refused) == ["feature-required", "unknown-feature"]

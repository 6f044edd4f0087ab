"""What a script finds on a node of a real lab: CIM, services, events, drive C: and its power.

Everything runs without root's rights, so that no bug can restart the machine.
"""

import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from lab.deploy.pwsh.install import find_pwsh
from lab.process.home import locked
from tests.live.cli import WITHIN_S, Cli
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.support.unprivileged import unprivileged

pytestmark = needs_pwsh

TOPOLOGY = """\
name: c1
timing: {delay: 250ms, threshold: 8}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}, node3: {memory: 64MiB}}
coordinator: {networks: [management]}
san:
  luns: [{name: data, size: 256MiB, use: volume}]
"""


class UnprivilegedLab(Cli):
    def __init__(self, folder):
        super().__init__(folder, TOPOLOGY)
        self.prefix = unprivileged(folder)
        self.env |= {"HVLAB_PWSH": str(find_pwsh()), "PYTHONDONTWRITEBYTECODE": "1"}
        self.env |= {"XDG_DATA_HOME": str(folder / "data")}

    def run(self, *args):
        argv = [*self.prefix, *self.argv(*args)]
        done = subprocess.run(argv, env=self.env, capture_output=True, text=True, timeout=WITHIN_S)
        return done.returncode, done.stdout, done.stderr


@pytest.fixture(scope="module")
def lab():
    folder = Path(tempfile.mkdtemp(prefix="hvlab-test-"))  # pytest's folders are root's alone
    lab = UnprivilegedLab(folder)
    try:
        code, _, err = lab.run("up", str(lab.topology))
        assert code == 0, err
        vm = ("vm1", "--memory", "4MiB", "--node", "node2", "--workload", "idle", "--disk", "8MiB")
        lab.data("vm", "create", *vm, apart=True)
        yield lab
    finally:
        lab.run("down", "--all", "--yes")
        shutil.rmtree(folder)


@pytest.fixture(scope="module")
def ps(lab):
    record = lab.home.lab("c1")
    options = {"default_node": "node1", "drives": record.state_dir / "drives", "environ": lab.env}
    # The modules are compiled with this process's rights, into the cache that other tests use.
    with PowerShell(record.api, environ=lab.env) as compiler:
        compiler("Import-Module CimCmdlets, HvlabNode, FailoverClusters, Hyper-V")
    with PowerShell(record.api, prefix=lab.prefix, **options) as ps:
        assert ps("id -u") != ["0"]
        assert ps("(Get-Command Restart-Computer).ImplementingType.Namespace") == ["Hvlab.Windows"]
        yield ps


def codes(result):
    return [error["code"] for error in result.errors]


def test_operating_system_reports_memory_and_boot_time(ps):
    free, total = zip(
        *ps("""
            Get-WmiObject Win32_OperatingSystem -ComputerName node1, node2 |
                ForEach-Object { , ($_.FreePhysicalMemory, $_.TotalVisibleMemorySize) }
        """),
        strict=True,
    )
    age_s = ps.one("""
        $os = Get-WmiObject Win32_OperatingSystem
        ((Get-Date) - $os.ConvertToDateTime($os.LastBootUpTime)).TotalSeconds
    """)

    assert (total, free[0] - free[1]) == ((64 * 1024, 64 * 1024), 4 * 1024)
    assert 0 < age_s < 600
    uptime_s = ps.one("(Get-CimInstance Win32_PerfFormattedData_PerfOS_System).SystemUpTime")
    assert int(age_s) <= uptime_s < age_s + 60


@pytest.mark.parametrize(
    ("query", "names"),
    [
        ("Win32_Volume -Filter \"FileSystem = 'csvfs'\"", ["C:\\ClusterStorage\\Volume1\\"]),
        ("Win32_Volume -Filter \"Name = 'C:\\\\' and DriveLetter is not null\"", ["C:\\"]),
        ("Win32_Service -Filter \"not (Name like 'W%' or Started = false)\"", ["ClusSvc", "vmms"]),
        ("Win32_ComputerSystem -CimSession (New-CimSession node3)", ["node3"]),
        ("-NS root\\mscluster MSCluster_Cluster -ComputerName c1", ["c1"]),
        ("-NS root/MSCluster MSCluster_ResourceGroup -Filter 'GroupType = 111'", ["vm1"]),
        ("-NS root/MSCluster MSCluster_Network -Filter 'State = 3 and Role > 0'", ["management"]),
        (
            "-NS root/MSCluster MSCluster_Resource -Filter \"Type='Virtual Machine' and State=2\"",
            ["Virtual Machine vm1"],
        ),
        (
            "-NS root/MSCluster -Query \"select * from MSCluster_Node where Name like '%e[^2]'\"",
            ["node1", "node3"],
        ),
    ],
)
def test_cim_query_selects_instances(ps, query, names):
    assert ps(f"(Get-CimInstance {query}).Name") == names


@pytest.mark.parametrize(
    ("query", "code", "names"),
    [
        ("Win32_BIOS", "invalid-class", "Win32_Volume"),
        ("MSCluster_Node -Namespace root/other", "invalid-namespace", "root/MSCluster"),
        ("Win32_Volume -Filter 'Nothing = 1'", "invalid-query", "Nothing"),
        ("Win32_Volume -Filter 'Automount = true'", "invalid-query", "not modelled"),
        ('Win32_Volume -Filter "Name = \'open"', "invalid-query", "quoted string"),
        ("Win32_Volume -Filter \"Capacity > 'big'\"", "invalid-query", "big"),
        ("-Query 'delete from Win32_Volume'", "invalid-query", "SELECT"),
        ("Win32_Volume -ComputerName nod3", "unknown-node", "'node3'"),
    ],
)
def test_bad_cim_query_is_an_error_and_not_an_empty_result(ps, query, code, names):
    result = ps.run(f"Get-WmiObject {query}")

    assert (result.output, codes(result)) == ([], [code])
    assert names in result.errors[0]["message"]


@pytest.mark.parametrize("use", ["% Stepping", "? Stepping -gt 5", "select Step*, Stepping"])
def test_property_that_is_not_modelled_warns(ps, use):
    (warning,) = ps.run(f"Get-CimInstance Win32_Processor | {use}").warnings

    assert "Win32_Processor.Stepping" in warning
    assert ps.run("Get-CimInstance Win32_Processor | Format-List *").warnings == []


def test_drive_c_shows_the_volumes_and_shares_them(ps):
    result = ps.run("""
        $disk = Get-ChildItem C:\\ClusterStorage\\Volume1\\vm1 -File; $disk.Length
        'shared' > C:\\ClusterStorage\\Volume1\\note.txt; 'mine' > C:\\Temp\\note.txt
        Invoke-Command node3 {
            cat C:\\ClusterStorage\\Volume1\\note.txt; Test-Path C:\\Temp\\note.txt
        }
        (Get-Volume -FilePath C:\\ClusterStorage\\Volume1\\note.txt).FileSystem
        $disk | Remove-Item
    """)

    assert (result.output, result.warnings) == ([(8 << 20) + 512, "shared", False, "CSVFS"], [])
    assert ["used by another process" in error["message"] for error in result.errors] == [True]


def test_running_vm_is_not_exported_before_2012r2(ps):
    assert codes(ps.run(r"Export-VM vm1 C:\Temp -ComputerName node2")) == ["vm-on"]


def test_stopped_vm_takes_no_free_memory(ps):
    free = ps("""
        $vm = New-VM stopped -MemoryStartupBytes 32MB -Path C:\\ClusterStorage\\Volume1
        (Get-CimInstance Win32_OperatingSystem).FreePhysicalMemory
        (Get-Counter '\\Memory\\Available KBytes').CounterSamples.CookedValue
        $vm | Remove-VM -Force
    """)

    assert free == [64 * 1024, 64 * 1024]


def test_memory_that_the_host_keeps_is_free_in_no_read(lab, ps):
    """A rehearsal's case `no-room` relies on this."""
    lab.data("node", "set", "node1", "--memory-reserve-mb", "64", apart=True)
    try:
        free = ps.one(r"""
            $balancer = '\Hyper-V Dynamic Memory Balancer(*)\Available Memory'
            @{
                Cim = (Get-CimInstance Win32_OperatingSystem).FreePhysicalMemory
                Wmi = (Get-WmiObject Win32_OperatingSystem).FreePhysicalMemory
                Info = (Get-ComputerInfo OsFreePhysicalMemory).OsFreePhysicalMemory
                Counter = (Get-Counter '\Memory\Available MBytes').CounterSamples.CookedValue
                Balancer = (Get-Counter $balancer).CounterSamples.CookedValue
                NumaNode = (Get-VMHostNumaNode).MemoryAvailable
                VMHost = (Get-VMHost).HostNumaStatus.MemoryAvailable
            }
        """)
    finally:
        lab.data("node", "set", "node1", "--memory-reserve-mb", "0", apart=True)

    assert free == dict.fromkeys(free, 0)


VERSION_KEY = r"HKLM:\SOFTWARE\Microsoft\Windows NT\CurrentVersion"
SERVICING_KEY = r"HKLM:\SOFTWARE\Microsoft\Windows\CurrentVersion\Component Based Servicing"
GROUPS = "[Security.Principal.WindowsIdentity]::GetCurrent().Groups"
NODE2_ADDRESS = "[Net.Dns]::GetHostAddresses('NODE2.hvlab.test')[0]"


@pytest.mark.parametrize(
    ("question", "answer"),
    [
        (f"{GROUPS} -contains 'S-1-5-32-544'", True),
        (f"{GROUPS}[1].Translate([Security.Principal.NTAccount]).Value", r"BUILTIN\Administrators"),
        ("sh (Get-Command whoami.exe).Source", r"hvlab\administrator"),
        ("(Get-WindowsOptionalFeature -Online -FeatureName Microsoft-Hyper-V).State", "Enabled"),
        ("(Get-ComputerInfo OsTotal*).OsTotalVisibleMemorySize", 64 * 1024),
        (f"(Get-ItemProperty '{VERSION_KEY}').CurrentBuild", "7601"),
        (r"Get-ItemPropertyValue hklm:\cluster clustername", "c1"),
        (r"Get-ChildItem HKLM:\SOFTWARE -Name", "Microsoft"),
        (rf"Test-Path '{SERVICING_KEY}\RebootPending'", False),
        (
            "[Microsoft.Win32.RegistryKey]::OpenRemoteBaseKey('LocalMachine', 'node3')"
            r".OpenSubKey('SYSTEM\CurrentControlSet\Services\Tcpip\Parameters').GetValue('Hostname')",
            "node3",
        ),
        ("(Get-TimeZone).HasIanaId -and (Get-TimeZone).Id -ne 'UTC'", False),
        (
            "(Get-NetAdapter management -CimSession node2 | Get-NetIPAddress).IPAddress -eq "
            "(Get-ClusterNetworkInterface 'node2 - management').Address",
            True,
        ),
        (
            "(Resolve-DnsName c1.hvlab.test).IPAddress -eq "
            "(Get-ClusterResource 'Cluster IP Address' | Get-ClusterParameter Address).Value",
            True,
        ),
        ("(Test-NetConnection node2 -Port 6600).TcpTestSucceeded", True),
        ("[Net.Dns]::GetHostByName($env:computername).HostName", "node1.hvlab.test"),
        ("[Net.Dns]::GetHostEntry('').HostName", "node1.hvlab.test"),
        ("[Net.Dns]::GetHostEntryAsync('c1').Result.HostName", "c1.hvlab.test"),
        (f"[Net.Dns]::GetHostEntry({NODE2_ADDRESS}).HostName", "node2.hvlab.test"),
        (f"{NODE2_ADDRESS} -eq (Get-ClusterNetworkInterface 'node2 - management').Address", True),
        ("(ping node2 -n 1 -w 100 | Select-String TTL).Count + $LASTEXITCODE", 1),
        ("(Test-WSMan node2).ProductVendor", "Microsoft Corporation"),
        ("(New-Object Net.Sockets.TcpClient node2, 5985).Connected", True),
        ("try { [Net.Sockets.TcpClient]::new('node2', 80) } catch { 'refused' }", "refused"),
        ("(New-Object Net.NetworkInformation.Ping).Send('node2').Status", "Success"),
        (r"(Get-Counter '\\node2\Memory\Available MBytes').CounterSamples.CookedValue", 60),
        (r"(Get-Counter '\Hyper-V Dyn*VM(*)\Physical*' -Cn node2).CounterSamples.CookedValue", 4),
        ("(Get-Counter).CounterSamples.Where{ [int]$_.CookedValue -in 0..100 }.Count", 2),
        (
            "(Get-CimInstance Win32_Processor).NumberOfCores - (Get-VMHost).LogicalProcessorCount",
            0,
        ),
        ("(Get-CimInstance Win32_Volume -Filter \"FileSystem = 'CSVFS'\").BlockSize", 4096),
        ("[bool](Get-Command Get-ADComputer -ErrorAction Ignore)", False),
    ],
)
def test_question_about_the_host_is_answered_from_the_lab(ps, question, answer):
    result = ps.run(question)

    assert (result.output, result.errors, result.warnings) == ([answer], [], [])


def test_unknown_host_of_the_lab_is_not_found(ps):
    assert ps("""
        foreach ($name in 'node9.hvlab.test', '10.0.1.99') {
            try { [Net.Dns]::GetHostEntry($name) }
            catch [Net.Sockets.SocketException] { $_.Exception.SocketErrorCode }
        }
    """) == ["HostNotFound", "HostNotFound"]


@pytest.mark.parametrize(
    ("script", "named"),
    [
        ("Get-ADComputer -Filter *", "Active Directory"),
        ("[adsisearcher]'cn=node1'", "Active Directory"),
        ("$session = New-Object -ComObject Microsoft.Update.Session", "COM"),
        ("Register-ScheduledTask -TaskName backup", "scheduled tasks"),
        ("Get-HotFix", "Windows Update"),
        ("Enable-ClusterS2D", "Storage Spaces Direct"),
        (r"Set-ItemProperty HKLM:\Cluster ClusterName c2", "read-only"),
        (r"Get-Counter '\Memory\Pages/sec'", "Pages/sec"),
        ("Test-WSMan elsewhere", "elsewhere"),
    ],
)
def test_part_of_windows_that_is_left_out_is_named_in_the_error(ps, script, named):
    result = ps.run(script)

    assert result.output == []
    assert [named in error["message"] for error in result.errors] == [True]


@pytest.mark.parametrize(
    ("question", "named"),
    [
        ("Test-NetConnection node2 SMB -InformationLevel Quiet", "5985"),
        ("Test-NetConnection elsewhere -InformationLevel Quiet", "only the lab's nodes"),
        (r"Test-Path HKLM:\SOFTWARE\Microsoft\Unheard", "not modelled"),
    ],
)
def test_negative_answer_that_windows_might_not_give_warns(ps, question, named):
    result = ps.run(question)

    assert result.output == [False]
    assert [named in warning for warning in result.warnings] == [True]


@pytest.mark.parametrize(
    ("script", "named"),
    [
        ("Get-CimInstance Win32_BIOS", "Win32_BIOS"),
        ("Get-WmiObject MSPower -Namespace root/wmi", "root/wmi"),
        ("Get-WmiObject Win32_Volume -Filter 'Automount = true'", "Automount"),
        ("Get-WinEvent @{LogName = 'Microsoft-Windows-Hyper-V-VID-Admin'}", "VID-Admin"),
        ("Get-WinEvent *VID*", "*VID*"),
        ("Get-WinEvent @{LogName = 'System'; Keywords = 1}", "Keywords"),
        ("Get-WinEvent System -FilterXPath '*[EventData[Data=1]]'", "EventData"),
        ("Get-EventLog System -Source disk", "disk"),
        (r"Get-Counter '\Memory\Pages/sec'", "Pages/sec"),
        ("Get-Service Spooler", "Spooler"),
        ("Get-HotFix", "Get-HotFix"),
        ("[adsisearcher]'cn=node1'", "ADSI"),
    ],
)
def test_silenced_error_for_what_is_not_modelled_still_warns(ps, script, named):
    for silenced in (
        f"$ErrorActionPreference = 'SilentlyContinue'; {script}",
        f"$ErrorActionPreference = 'Stop'; try {{ {script} }} catch {{ }}",
    ):
        result = ps.run(silenced)

        assert (result.output, result.errors) == ([], [])
        assert [named in warning for warning in result.warnings] == [True]


@pytest.mark.parametrize(
    ("condition", "is_listed"),
    [
        ("(Level=4 or Level=0) and TimeCreated[timediff(@SystemTime) <= 3600000]", True),
        ("TimeCreated[timediff(@SystemTime) > 3600000]", False),
        ("TimeCreated[@SystemTime >= '2020-01-01T00:00:00.000Z']", True),
        ("TimeCreated[@SystemTime < '2020-01-01T00:00:00.000Z']", False),
        ("Provider[@Name='Microsoft-Windows-FailoverClustering']", True),
    ],
)
def test_xpath_selects_events(ps, condition, is_listed):
    result = ps.run(f"""
        Get-WinEvent *Operational -FilterXPath "*[System[EventID=1201 and {condition}]]" |
            ForEach-Object {{ ([xml]$_.ToXml()).Event.EventData.Data.'#text' }}
    """)

    assert ("vm1" in result.output) == is_listed
    assert result.warnings == []
    assert codes(result) == ([] if is_listed else ["NoMatchingEventsFound"])


def test_query_list_selects_and_suppresses_events(ps):
    assert ps("""
        (Get-WinEvent -FilterXml '<QueryList>
            <Query Path="Microsoft-Windows-FailoverClustering/Operational">
                <Select>*[System[EventID=1200 or EventID=1201]]</Select>
                <Suppress>*[System[EventID=1200]]</Suppress>
            </Query></QueryList>').Id | Sort-Object -Unique
    """) == [1201]
    refused = ps.run("Get-WinEvent System -FilterXPath '*['; Get-WinEvent -FilterXml '<Query/>'")
    assert codes(refused) == ["invalid-filter"] * 2


def test_cluster_service_stops_and_starts_and_is_logged(ps):
    output = ps("""
        $began = Get-Date
        $service = Get-Service 'Cluster Service' -ComputerName node3 | Stop-Service -PassThru
        $service.Status, (Get-ClusterNode node3).State
        ($service | Start-Service -PassThru).Status
        while ((Get-ClusterNode node3).State -ne 'Up') { Start-Sleep -Milliseconds 100 }
        $filter = @{LogName = '*Clustering/Operational'; Id = 9022, 9023; StartTime = $began}
        Get-WinEvent -FilterHashtable $filter | ForEach-Object { "$($_.Id) $($_.MachineName)" }
    """)

    assert output == [
        "Stopped",
        "Down",
        "Running",
        "9023 node3.hvlab.test",
        "9022 node3.hvlab.test",
    ]
    refused = ps.run("""
        Stop-Service vmms; Get-Service Spooler; Get-WinEvent Security
        Get-WinEvent @{LogName = 'System'; Id = 1}; Get-WinEvent @{Keywords = 1}
    """)
    assert codes(refused) == [
        *("not-supported", "NoServiceFoundForGivenName", "NoMatchingLogsFound"),
        *("NoMatchingEventsFound", "invalid-filter"),
    ]


def test_migration_events_are_in_the_logs_that_windows_uses(ps):
    ps.run("""
        foreach ($node in 'node1', 'node2', 'node2') {
            $null = Move-ClusterVirtualMachineRole vm1 -Node $node -MigrationType Live
        }
    """)

    assert ps("(Get-WinEvent *VMMS-Admin -MaxEvents 3).Id") == [20415, 20418, 20413]
    assert ps("(Get-WinEvent @{LogName = 'System'; Id = 21502}).ProviderName") == [
        "Microsoft-Windows-Hyper-V-High-Availability"
    ]


def test_restart_moves_the_vm_away_and_waits_for_the_node(ps):
    output = ps("""
        function Booted { (Get-CimInstance Win32_OperatingSystem -cn node2).LastBootUpTime }
        $before = Booted
        Restart-Computer node2 -WhatIf; (Booted) -eq $before
        Microsoft.PowerShell.Management\\Restart-Computer -ComputerName node2 -Wait -Force
        (Booted) -gt $before; (Get-ClusterNode node2).State
        (Get-ClusterGroup vm1).OwnerNode.Name -ne 'node2'; (Get-ClusterGroup vm1).State
    """)

    assert output == [True, True, "Up", True, "Online"]


def test_paused_node_has_rejoined_when_its_restart_returns(ps):
    output = ps("""
        $null = Suspend-ClusterNode node2
        Restart-Computer node2 -Wait -Force
        (Get-ClusterNode node2).State; (Resume-ClusterNode node2).State
    """)

    assert output == ["Paused", "Up"]


def test_cluster_service_is_stopped_while_its_node_has_no_quorum(ps, lab):
    service = "Get-Service ClusSvc -ComputerName node1"
    for node in ("node2", "node3"):
        lab.data("fault", "pause", node, apart=True)
    try:
        ps(f"({service}).WaitForStatus('Stopped', '0:01:00')")

        assert codes(ps.run(f"{service} | Start-Service")) == ["no-quorum"]
        assert ps("(Get-WinEvent -ProviderName 'Service Control Manager').Id") == [7024]
    finally:
        for node in ("node2", "node3"):
            lab.data("fault", "unpause", node, apart=True)
    ps(f"""
        ({service}).WaitForStatus('Running', '0:01:00')
        while ((Get-ClusterNode).State -ne 'Up') {{ Start-Sleep -Milliseconds 100 }}
    """)


def test_starting_a_stopped_service_restores_quorum(ps, lab):
    ps("Get-Service ClusSvc -ComputerName node3 | Stop-Service")
    lab.data("fault", "pause", "node2", apart=True)
    try:
        ps("(Get-Service ClusSvc -ComputerName node1).WaitForStatus('Stopped', '0:01:00')")

        started = ps("(Get-Service ClusSvc -ComputerName node3 | Start-Service -PassThru).Status")
    finally:
        lab.data("fault", "unpause", "node2", apart=True)
    ps("while ((Get-ClusterNode).State -ne 'Up') { Start-Sleep -Milliseconds 100 }")

    assert started == ["Running"]


@pytest.mark.parametrize(
    "command", ["Stop-Computer node3", "Restart-Computer node3 -Wait -WarningAction Stop"]
)
def test_shutdown_warns_of_memory_and_does_not_fail(ps, lab, command):
    lab.data("vm", "create", "own", "--memory", "2MiB", "--node", "node3", "--local", apart=True)

    code, _, err = lab.run("shell", "-c", f"$ErrorActionPreference = 'Stop'; {command} -Force")

    if command.startswith("Stop"):
        with locked(lab.home.lab("c1").state_dir / "power-node3.lock"):
            pass  # the shutdown has ended
        lab.data("power", "on", "node3", apart=True)
    lab.data("vm", "stop", "own", apart=True)
    lab.data("vm", "delete", "own", apart=True)
    assert code == 0
    assert "WARNING: The memory of own" in err


def test_remote_session_shuts_its_own_node_down(ps, lab):
    output = ps("""
        Invoke-Command node3 { Stop-Computer -Force; 'replied' }
        while (Test-Connection node3 -Quiet) { Start-Sleep -Milliseconds 100 }
    """)

    assert output == ["replied"]
    assert lab.data("power", "show", "node3", apart=True)["on"] is False
    assert ps("(Test-NetConnection node3 -Port 5985).TcpTestSucceeded") == [False]
    assert ps("[Net.NetworkInformation.Ping]::new().Send('node3').Status") == ["TimedOut"]
    lookup = ps.run("[Net.Dns]::GetHostEntry('node3')")
    assert codes(lookup) == ["SocketException"]
    assert "is off" in lookup.warnings[0]
    assert ps("$null = ping -n 1 node3; $LASTEXITCODE") == [1]
    assert codes(ps.run("Restart-Computer node3, nod9")) == ["node-unreachable", "unknown-node"]
    lab.data("power", "on", "node3", apart=True)
    assert ps("(Get-ClusterNode node3).State") == ["Up"]


def test_power_refuses_a_lab_that_is_not_at_the_api(lab):
    refusal = lab.data("power", "off", "node1", "--api", "http://127.0.0.1:1", code=1, apart=True)

    assert "none has this API" in refusal["error"]["message"]
    assert lab.data("power", "show", "node1", apart=True)["on"] is True


def test_shutdown_program_refuses_what_it_cannot_emulate(ps):
    # Through sh, because pwsh does not run what only a capability lets it reach.
    result = ps("""
        $program = (Get-Command shutdown.exe).Source
        foreach ($words in '/a', '/f') { $null = sh $program $words 2>&1; $LASTEXITCODE }
    """)

    assert result == [1, 1]

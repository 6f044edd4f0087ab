"""pywinrm and pypsrp against the endpoints of a lab, and the endpoints under bad input."""

import base64
import json
import socket
import ssl
import stat

import pytest
import requests
from pypsrp.complex_objects import PSInvocationState
from pypsrp.exceptions import WSManFaultError
from pypsrp.powershell import PowerShell
from pypsrp.shell import Process, WinRS
from winrm.exceptions import InvalidCredentialsError
from winrm.exceptions import WSManFaultError as WinrmFault

from hvlab import Inconclusive, Refused, ScriptFailed
from hvlab.lab import lifetime_of
from lab.common.polling import until
from protocol.client.io.journal import JournalReader
from tests.support.pwsh import needs_pwsh
from tests.support.stub_windows import StubWindows
from tests.windows.live.winrm_clients import (
    POWER_COMMANDS,
    WAIT_TIMEOUT_S,
    assert_shadowed,
    endpoint_processes,
    invoke,
    is_alive,
    pywinrm,
    runspace_pool,
    winrm_lab,
    wsman,
)
from tests.windows.winrm.envelopes import create, envelope
from windows.winrm import encryption
from windows.winrm.faults import FaultKind
from windows.winrm.io.service import SHELLS_MAX
from windows.winrm.requests import ENVELOPE_BYTES_MAX, POWERSHELL_URI

pytestmark = [needs_pwsh, pytest.mark.slow]

SOAP = {"Content-Type": "application/soap+xml;charset=UTF-8"}
ACCEPTED = ["sc.exe", "second-hop Move-ClusterVirtualMachineRole"]
TOPOLOGY = """
name: winrm
networks: {management: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
vms: {sql01: {memory: 4MiB, node: node1}, web01: {memory: 4MiB, node: node1}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_ALLOW_PROGRAMS", "clip.exe")
        with winrm_lab(
            tmp_path_factory.mktemp("winrm"), topology=TOPOLOGY, accept_gaps=ACCEPTED
        ) as lab:
            yield lab


@pytest.fixture(scope="module")
def pool(lab):
    with runspace_pool(lab.endpoint("node1"), "negotiate") as pool:
        yield pool


@pytest.fixture
def node2(lab, failure_logs):
    failure_logs.append(lab.logs)
    return lab.endpoint("NODE2")


def post(endpoint, body, **options):
    options = {"auth": endpoint.auth, "headers": SOAP, **options}
    return requests.post(endpoint.url, body, timeout=WAIT_TIMEOUT_S, **options)


def test_command_with_a_silenced_gap_does_not_succeed_and_fails_the_test(lab, node2):
    journal = JournalReader(lab.logs, "gaps")
    journal.read()
    script = "1\ntry { Get-Unheard } catch { }; 2"

    with pywinrm(node2) as session:
        program = session.run_cmd("unheard.exe")
        accepted = session.run_ps(f"$env:HVLAB_ACCEPT_GAPS = 'Get-Unheard'; {script}")
        with pytest.raises(WinrmFault, match="HVLAB_ACCEPT_GAPS to 'Get-Unheard'"):
            session.run_ps(script)

    assert program.status_code == 1
    assert b"unheard.exe" in program.std_err
    assert (accepted.status_code, accepted.std_err) == (0, b"")
    gaps = [(gap["name"], gap["line"], gap["node"]) for gap in journal.read()]
    assert gaps == [("unheard.exe", 1, "node2"), *[("Get-Unheard", 2, "node2")] * 2]
    with pytest.raises(Inconclusive, match=r"accept_gaps=\['unheard.exe', 'Get-Unheard'\]"):
        lifetime_of(lab).judge_test()


def test_each_pipeline_with_a_gap_fails_and_leaves_the_pool_usable(lab, pool):
    for _ in range(2):
        with pytest.raises(WSManFaultError, match="Get-Unheard"):
            invoke(pool, "try { Get-Unheard } catch { }")

    assert invoke(pool, "1") == [1]
    assert {gap.name for gap in lifetime_of(lab).gaps.take()} == {"Get-Unheard"}


def test_program_of_a_real_windows_runs_only_if_the_lab_allows_it(lab, node2, tmp_path):
    windows = StubWindows(tmp_path)
    program = windows.system32 / "sc.exe"
    journal = JournalReader(lab.logs, "gaps")
    journal.read()

    with pywinrm(node2) as session:
        session.run_ps(f"& '{program}' stop clussvc; & '{windows.system32}/clip.exe'")
        shell = session.protocol.open_shell(env_vars={"HVLAB_ALLOW_PROGRAMS": "sc.exe"})
        command = session.protocol.run_command(shell, str(program))
        session.protocol.get_command_output(shell, command)
        session.protocol.close_shell(shell, close_session=False)

    assert windows.take_runs() == ["clip.exe"]
    assert [gap["name"] for gap in journal.read()] == ["sc.exe", str(program)]
    assert [gap.name for gap in lifetime_of(lab).gaps.take()] == [str(program)]


async def test_pywinrm_lists_nodes_and_migrates_a_vm(lab, node2):
    with pywinrm(node2, message_encryption="always") as session:
        result = session.run_ps(
            "$env:COMPUTERNAME; (Get-ClusterNode).Name; 'Grüße'\n"
            "(Move-ClusterVirtualMachineRole sql01 -Node node2).OwnerNode.Name"
        )

    assert (result.status_code, result.std_err) == (0, b"")
    assert result.std_out.decode().split() == ["node2", "node1", "node2", "Grüße", "node2"]
    assert (await lab.vm("sql01")).node == "node2"


async def test_pypsrp_lists_nodes_and_migrates_a_vm(lab, pool):
    nodes = invoke(pool, "Get-ClusterNode")
    moving = PowerShell(pool).add_cmdlet("Move-ClusterVirtualMachineRole")
    moving.add_parameters({"Name": "web01", "Node": "node2"}).invoke()

    assert [node.adapted_properties["Name"] for node in nodes] == ["node1", "node2"]
    assert nodes[0].types[0] == "Microsoft.FailoverClusters.PowerShell.ClusterNode"
    assert (moving.state, moving.had_errors) == (PSInvocationState.COMPLETED, False)
    assert (await lab.vm("web01")).node == "node2"


def test_error_reaches_pywinrm_as_text_after_several_receives(node2):
    """The background process holds the command's pipes, and must not delay its end."""
    with pywinrm(node2, "basic", operation_timeout_sec=1) as session:
        result = session.run_ps(
            "Start-Process /bin/sleep 600; Start-Sleep 1; Get-ClusterNode nod1; exit 7"
        )

    assert result.status_code == 7
    assert b"'nod1'" in result.std_err
    assert not any(mark in result.std_err for mark in (b"CLIXML", b"\x1b", b"_x00"))


def test_every_entry_point_resolves_power_commands_to_the_nodes(node2, pool):
    in_new_runspace = f"[powershell]::Create().AddScript({{{POWER_COMMANDS}}}).Invoke()"
    encoded = base64.b64encode(POWER_COMMANDS.encode("utf-16-le")).decode()
    with pywinrm(node2) as session:
        lines = session.run_ps(f"{POWER_COMMANDS}; {in_new_runspace}").std_out.decode().splitlines()

    assert_shadowed(lines[:4])
    assert_shadowed(lines[4:])
    assert_shadowed(invoke(pool, POWER_COMMANDS))
    assert_shadowed(invoke(pool, in_new_runspace))
    assert invoke(pool, "(Get-Command systemctl).Path")[0].endswith("/winrm/node1.bin/systemctl")
    assert_shadowed(invoke(pool, f"powershell.exe -EncodedCommand {encoded}"))


def test_commands_start_in_the_profile_on_drive_c(lab, pool):
    with pywinrm(lab.endpoint("node1"), "basic") as session:
        assert session.run_cmd("echo kept> relative.txt").status_code == 0

    script = r"$pwd.Path; (Get-Content $env:USERPROFILE\relative.txt, .\RELATIVE.txt).Trim()"
    assert invoke(pool, script) == [r"C:\Users\Administrator", "kept", "kept"]


def test_winrs_passes_input_environment_and_large_output(node2):
    script = "$env:GREETING; (Get-Location).Path; $input | % { $_ * 400000 }"
    options = {"environment": {"GREETING": "a & $b"}, "working_directory": r"C:\ClusterStorage"}
    with wsman(node2) as connection, WinRS(connection, **options) as shell:
        process = Process(shell, "powershell", ["-Command", f'"{script}"'])
        process.begin_invoke()
        process.send(b"x\r\ny\r\n")
        process.end_invoke()

    greeting, location, *rest = process.stdout.decode().splitlines()
    assert (greeting, location.replace("/", "\\")) == ("a & $b", r"C:\ClusterStorage")
    assert rest == ["x" * 400000, "y" * 400000]


def test_winrs_redirects_to_and_from_files_on_the_nodes_drive(node2):
    with pywinrm(node2) as session:
        written = session.run_cmd(r'"echo one>C:\Temp\a.txt && echo two>> "C:\Temp\a.txt""')
        read = session.run_cmd(
            r'type C:\Temp\a.txt & powershell -c "($input | % { 1 }).Count" <C:\Temp\a.txt'
        )
        missing = session.run_cmd(r"echo a >C:\nowhere\a.txt && echo b")

    assert (written.status_code, written.std_out, written.std_err) == (0, b"", b"")
    assert read.std_out == b"one \r\ntwo\r\n2\n"
    assert (missing.status_code, missing.std_out) == (1, b"")
    assert rb"C:\nowhere\a.txt" in missing.std_err


def test_warnings_stay_out_of_standard_output_also_through_cmd(node2):
    with pywinrm(node2) as session:
        result = session.run_ps(
            "Write-Warning a; Write-Verbose b -vb; cmd /c 'echo 1&& powershell Write-Warning c'"
        )

    assert result.std_out.split() == [b"1"]
    assert result.std_err.splitlines() == [b"WARNING: a", b"VERBOSE: b", b"WARNING: c"]


def test_psrp_keeps_input_in_order(pool):
    """pwsh reorders packets unless each is acknowledged before the next is sent."""
    items = [f"{number:06}" * (30000 if number % 10 == 0 else 1) for number in range(200)]

    assert invoke(pool, "process { $_ }", (item for item in items)) == items


def test_psrp_pipeline_can_be_stopped_and_the_pool_goes_on(pool):
    waiting = PowerShell(pool).add_script("[Console]::Out.Write('stray'); 1; Start-Sleep 600")
    waiting.begin_invoke()
    while not waiting.output:
        waiting.poll_invoke()
    waiting.stop()

    assert invoke(pool, "1 + 1") == [2]
    assert pool.is_alive()


@pytest.mark.parametrize("transport", ["basic", "ntlm"])
def test_only_the_right_credentials_are_accepted(node2, transport):
    for auth in ((node2.user, "wrong"), (node2.user, ""), ("Guest", node2.password)):
        with pywinrm(node2, transport, auth=auth) as session:
            with pytest.raises(InvalidCredentialsError):
                session.run_cmd("hostname")
    with pywinrm(node2, transport, auth=(r"node2\administrator", node2.password)) as session:
        assert session.run_cmd("hostname").std_out == b"node2\r\n"


@pytest.mark.parametrize(
    "authorization", [None, "Bearer x", "Negotiate", "Negotiate !", "NTLM TlRMTVNTUAAB"]
)
def test_request_without_valid_credentials_is_challenged(node2, authorization):
    reply = post(node2, create(), auth=None, headers={**SOAP, "Authorization": authorization})

    assert reply.status_code == 401
    assert "Negotiate" in reply.headers["WWW-Authenticate"]


@pytest.mark.parametrize("transport", ["basic", "ntlm"])
def test_clients_that_trust_the_labs_ca_connect_over_https(node2, transport):
    with pywinrm(node2, transport, https=True) as session:
        assert session.run_cmd("hostname").std_out == b"node2\r\n"
    options = {"ssl": True, "cert_validation": node2.ca_file}
    with wsman(node2, transport, **options) as connection, WinRS(connection) as shell:
        process = Process(shell, "hostname")
        process.invoke()

    assert process.stdout == b"node2\r\n"


@pytest.mark.parametrize("fault", ["unknown CA", "other node"])
async def test_wrong_certificate_gives_the_clients_error_and_one_log_line(lab, node2, fault):
    def lines():
        return (lab.logs / "node2.winrm.log").read_text().splitlines()

    def shake_hands(name):
        context = ssl.create_default_context(cafile=node2.ca_file)
        with socket.create_connection((node2.host, node2.port), WAIT_TIMEOUT_S) as connection:
            context.wrap_socket(connection, server_hostname=name).close()

    async def new_lines():
        return lines()[before:] or None

    before = len(lines())
    if fault == "unknown CA":
        with pywinrm(node2, https=True, ca_trust_path=requests.certs.where()) as session:
            with pytest.raises(requests.exceptions.SSLError, match="CERTIFICATE_VERIFY_FAILED"):
                session.run_cmd("hostname")
    else:
        with pytest.raises(ssl.SSLCertVerificationError, match="node1"):
            shake_hands("node1.hvlab.test")

    (line,) = await until("the endpoint logged nothing", new_lines)
    assert "refused the certificate" in line
    assert "ca_file" in line
    shake_hands("node2.hvlab.test")


def test_bad_messages_are_refused(node2, tmp_path):
    secret = tmp_path / "secret"
    secret.write_text("contents of the file")
    entity = f'<!DOCTYPE a [<!ENTITY x SYSTEM "{secret.as_uri()}">]>'.encode()
    no_fragment = create("<creationXml>QQ==</creationXml>", uri=f"{POWERSHELL_URI}PowerShell.7")
    encrypted = {"Content-Type": encryption.CONTENT_TYPE}

    replies = [
        post(node2, create(" " * 2 * ENVELOPE_BYTES_MAX)),
        post(node2, iter([b" " * ENVELOPE_BYTES_MAX] * 2)),
        post(node2, create()[:-9]),
        post(node2, entity + envelope("Delete", shell="&x;")),
        post(node2, no_fragment),
        post(node2, encryption.frame(bytes(16), b"data"), headers=encrypted),
        post(node2, create(), headers={"Content-Type": "text/plain"}),
        post(node2, envelope("Delete")),
    ]

    assert [reply.status_code for reply in replies] == [413, 413, 400, 400, 400, 400, 415, 500]
    assert "entities" in replies[3].text
    assert secret.read_text() not in replies[3].text
    assert f'Code="{FaultKind.NOT_FOUND.code}"' in replies[-1].text


async def test_abandoned_shell_is_ended_with_its_processes(lab, node2):
    with wsman(node2) as connection:
        shell = WinRS(connection, idle_time_out=3)
        shell.open()
        Process(shell, "powershell", ["Start-Sleep 600"]).begin_invoke()
        (pwsh,) = endpoint_processes(lab, "node2")[1]

        async def has_ended():
            return None if is_alive(pwsh) else True

        await until("the shell's pwsh did not end", has_ended)
        with pytest.raises(WSManFaultError, match="idle timeout"):
            shell.close()


def test_number_of_shells_is_limited(node2):
    with pywinrm(node2) as session:
        shells = [session.protocol.open_shell() for _ in range(SHELLS_MAX)]
        with pytest.raises(WinrmFault, match=f"{SHELLS_MAX} open shells"):
            session.protocol.open_shell()
        for shell in shells:
            session.protocol.close_shell(shell, close_session=False)


async def test_endpoint_obeys_the_remote_management_setting(lab, node2):
    def allow(is_on):
        body = {"remote_management": {"PowerShell": is_on}}
        url = f"{lab.api}/api/v1/nodes/node2/installation"
        with requests.Session() as direct:
            direct.trust_env = False
            direct.patch(url, json=body, timeout=WAIT_TIMEOUT_S).raise_for_status()

    with pywinrm(node2) as session:
        shell = session.protocol.open_shell()
        allow(False)
        with pytest.raises(WinrmFault, match="hvlab sconfig node2"):
            session.protocol.open_shell()
        with pytest.raises(WinrmFault, match="hvlab sconfig node2"):
            session.protocol.run_command(shell, "hostname")
        session.protocol.close_shell(shell)
        allow(True)

        assert session.run_cmd("hostname").status_code == 0


def test_secrets_are_private_and_endpoints_are_on_loopback(lab, node2):
    files = [path for path in lab.logs.parent.rglob("*") if path.is_file()]
    with_password = [path for path in files if node2.password.encode() in path.read_bytes()]
    keys = [path for path in files if b"PRIVATE KEY" in path.read_bytes()]
    process, _ = endpoint_processes(lab, "node2")
    listening = [
        connection.laddr
        for connection in process.net_connections()
        if connection.status == "LISTEN"
    ]

    assert lab.logs.parent / "winrm-password" in with_password
    assert {"ca-key.pem", "node2.identity.pem"} <= {path.name for path in keys}
    assert {stat.S_IMODE(path.stat().st_mode) for path in with_password + keys} == {0o600}
    assert node2.password not in f"{node2!r} {process.cmdline()} {process.environ()}"
    assert listening == [("127.0.0.1", node2.port)]


def test_inventory_has_the_endpoints_in_the_groups_asked_for(lab, node2):
    inventory = json.loads(lab.inventory("psrp", groups=["hyperv"]).read_text())["all"]

    assert inventory["hosts"]["node2"] == {"ansible_host": node2.host, "ansible_port": node2.port}
    assert inventory["vars"]["ansible_connection"] == "psrp"
    assert list(inventory["children"]["hyperv"]["hosts"]) == ["node1", "node2"]
    secure = json.loads(lab.inventory(https=True).read_text())["all"]["vars"]
    assert secure["ansible_winrm_scheme"] == "https"
    assert secure["ansible_winrm_ca_trust_path"] == node2.ca_file
    with pytest.raises(Refused, match="'a b'"):
        lab.inventory(groups=["a b"])
    with pytest.raises(Refused, match="node1, node2"):
        lab.endpoint("node9")


async def test_lab_returns_more_events_than_fit_on_a_page(lab):
    before = await lab.events()
    with requests.Session() as direct:
        direct.trust_env = False
        for verb in ("pause", "resume") * 110:
            url = f"{lab.api}/api/v1/nodes/node1/{verb}"
            direct.post(url, json={}, timeout=WAIT_TIMEOUT_S).raise_for_status()

    events = await lab.events()

    assert [event.id for event in events[len(before) :]].count(9021) == 110
    assert await lab.events(limit=2) == events[:2]


async def test_lab_runs_powershell(lab, tmp_path):
    script = tmp_path / "a script.ps1"
    script.write_text("param($Name) $env:COMPUTERNAME; Write-Warning w; Get-ClusterNode $Name")

    assert (await lab.powershell("(Get-ClusterNode).State")).output == ["Up", "Up"]
    with pytest.raises(ScriptFailed, match="nod1") as raised:
        await lab.powershell(script, "-Name", "nod1", node="node2")
    assert raised.value.code == "unknown-node"
    assert (raised.value.result.output, raised.value.result.warnings) == (["node2"], ("w",))

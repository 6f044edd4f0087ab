"""A VM runs a container image, which here has only the built-in guest's static BusyBox."""

import asyncio
import shlex
import socket

import pytest

from hvlab import CommandFailed, Failed, Lab, NotSeen, Refused
from hvlab.lab import lifetime_of
from hvlab.lab._failure_report import sections
from lab.deploy.applied import not_applied
from lab.oci.convert import VARIABLE
from protocol.io.image_claims import CLAIMS_FOLDER
from tests.live.wires import needs_rights
from tests.support.container_images import busybox, entry, folder, save_image, symlink
from tests.support.needs import needs_linux_guest, needs_program

pytestmark = [
    pytest.mark.live,
    needs_linux_guest,
    needs_program("debugfs", "e2fsprogs"),
    needs_program("cpio", "cpio"),
    needs_program("ssh", "openssh-client"),
]

TOPOLOGY = """
name: images
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
san: {luns: [{name: data1, size: 2GiB, use: volume}]}
"""
TEXT = 'a "b" $(c) `d` \\ é,\n;'
ODD_PATH = "/new folder/$(a) 'é'"
CLOSED_PORT = 5443
SERVER = b"""
if [ -e stopped ]; then echo "stopped by $(cat stopped)" >/dev/stderr; exit 3; fi
trap 'echo INT >stopped; exit 0' INT
printf '%s|' "$(id -u)" "$PWD" "$TEXT" "$2" >index.html
echo serving >/dev/stdout
httpd -f -p "$1" &
wait
"""


@pytest.fixture
def image(tmp_path, monkeypatch):
    monkeypatch.setenv(VARIABLE, str(tmp_path / "converted"))
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))
    files = [busybox(), entry("server", SERVER), folder("srv", uid=70)]
    return save_image(
        tmp_path / "app.tar",
        [[*files, symlink("link", "../../srv")]],
        Entrypoint=["/busybox", "sh", "/server"],
        Cmd=["81"],
        ExposedPorts={"81/tcp": {}},
        User="70",
        WorkingDir="/srv",
        StopSignal="SIGINT",
    )


async def page(address):
    reader, writer = await asyncio.open_connection(*address)
    writer.write(b"GET / HTTP/1.0\r\n\r\n")
    reply = await asyncio.wait_for(reader.read(), 120)
    writer.close()
    return reply.partition(b"\r\n\r\n")[2].decode()


async def test_program_runs_as_given_stops_cleanly_and_fails_with_its_output(image):
    async with Lab(topology=TOPOLOGY) as lab:
        with pytest.raises(Refused, match="needs a disk of"):
            await lab.create_vm("app", container_image=image, disk="8MiB")
        assert not (await lab.state()).vms
        with socket.socket() as of_host:  # as a server on all addresses would, but without clients
            of_host.bind(("", 0))
            port = of_host.getsockname()[1]
            await lab.create_vm(
                "app",
                "128MiB",
                container_image=image,
                env={"TEXT": TEXT},
                command=shlex.join([str(port), TEXT]),
                ports=[port, CLOSED_PORT],
                files={ODD_PATH: TEXT.encode(), "/link/tool": b"#!/busybox sh\nexit 255"},
                disk="512MiB",
                resource={"RestartAction": 0},
            )
            assert await page(await lab.wait_for_port("app", port)) == f"70|/srv|{TEXT}|{TEXT}|"
        free_mib = (await lab.ssh("app", "df -m /data")).stdout.split()[-3]
        assert int(free_mib) > 450
        assert "serving" in dict(sections(lifetime_of(lab)))["console of app"]
        assert (await lab.vm("app")).ready
        with pytest.raises(NotSeen, match=f"(?s)not listen on port {CLOSED_PORT}.*serving"):
            await lab.wait_for_port("app", CLOSED_PORT, within_s=0)
        await check_commands_and_files(lab, port)

        await lab.run("vm", "shut-down", "app")
        await lab.run("vm", "start", "app", no_wait=True)

        seen = await lab.expect(lambda now: now.vms["app"].state == "Failed", within_s=240)
        assert "status 3" in seen.vms["app"].reason
        assert "stopped by INT" in seen.vms["app"].reason
        assert (await lab.output("app")).splitlines() == [
            "hvlab: the program starts",
            "serving",
            "hvlab: the program exited with status 0 in a shutdown",
            "hvlab: the program starts",
            "stopped by INT",
            "hvlab: the program exited with status 3",
        ]


async def check_commands_and_files(lab, port):
    script = """printf '%s|' "$(id -u)" "$PWD" "$TEXT" "$1"; cat "$2" >&2; /srv/tool"""
    with pytest.raises(CommandFailed) as failure:
        await lab.exec("app", ["/busybox", "sh", "-c", script, "sh", TEXT, ODD_PATH])
    assert failure.value.result.stdout == f"70|/srv|{TEXT}|{TEXT}|"
    assert failure.value.result.stderr == TEXT
    assert failure.value.result.exit_code == 255

    succeeds_next_time = "/busybox sh -c '[ -e tried ] && echo again >index.html || ! : >tried'"
    assert await page(await lab.wait_for_port("app", port, command=succeeds_next_time)) == "again\n"


async def test_up_follows_edits_and_a_wait_ends_with_the_boot(image, tmp_path):
    script = tmp_path / "server.sh"
    script.write_text("grep CapBnd /proc/self/status; echo first $TEXT")
    program = "disk_kind: fixed, env: [TEXT=one], cap_add: [NET_ADMIN], files: {/server: server.sh}"
    vm = f"{{memory: 128MiB, container_image: app.tar, {program}}}"
    topology = tmp_path / "lab.yaml"
    topology.write_text(f"{TOPOLOGY}vms: {{app: {vm}}}")
    async with Lab(topology=topology) as lab:
        with pytest.raises(Failed, match=r"a80435fb\n.*first one\n.*status 0"):
            await lab.wait_for_port("app", 81)

        script.write_text("echo second $TEXT $1; sh -c 'kill -ILL $$'; exit $?")
        await lab.run("up", topology)
        topology.write_text(topology.read_text().replace("[TEXT=one]", "[TEXT=two], command: word"))
        topology.write_text(topology.read_text().replace("NET_ADMIN", "SYS_TIME"))
        await lab.run("up", topology)
        assert (await lab.run("vm", "show", "app"))["cap_add"] == ["SYS_TIME"]
        await lab.run("vm", "start", "app")
        with pytest.raises(Failed, match=r"SIGILL.*processor: Xeon E5-2600 v3.*second two word"):
            await lab.wait_for_port("app", 81)

        await lab.run("vm", "stop", "app")
        assert (await lab.run("vm", "show", "app"))["disks"][0]["kind"] == "fixed"
        old_disk = (await lab.run("vm", "show", "app"))["disk_image"]
        assert not list(tmp_path.glob(f"converted/*/{CLAIMS_FOLDER}/*"))
        save_image(image, [[entry("new")]], Cmd=["/new"])
        with pytest.raises(Refused, match=r"(?s)rebuilt.*hvlab vm rename") as refusal:
            await lab.run("up", topology)
        assert refusal.value.code == "topology-changed"
        await lab.run("vm", "delete", "app")
        topology.write_text(topology.read_text().replace("word", "word, start: false"))
        await lab.run("up", topology)
        assert (await lab.run("vm", "show", "app"))["disk_image"] != old_disk
        assert not not_applied(lab.logs.parent)


@needs_rights
async def test_vms_of_a_topology_are_reached_on_netns_and_by_name(image):
    vms = f"""vms:
      App_1: {{memory: 128MiB, container_image: {image}, env: [TEXT=hello]}}
      client: {{memory: 128MiB, guest: linux}}
    """
    async with Lab(topology=TOPOLOGY + vms, fabric="netns") as lab:
        assert await page(await lab.wait_for_port("App_1", 81)) == "70|/srv|hello||"
        assert (await lab.ssh("client", "wget -qO- http://app_1:81/")).stdout == "70|/srv|hello||"


async def test_outage_lasts_until_all_ports_that_listened_are_back(image):
    server = b"httpd -p 81; sleep 5; httpd -f -p 82"
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        await lab.create_vm(
            "app", "128MiB", container_image=image, ports=[81, 82, 83], files={"/server": server}
        )
        await lab.wait_for_port("app", 82)
        await lab.run("vm", "stop", "app")
        await lab.run("vm", "start", "app", no_wait=True)

        await lab.expect(lambda now: now.vms["app"].ready, within_s=240)

        assert (await lab.run("vm", "show", "app"))["listening"] == ["ssh", "81", "82"]
        (restart,) = [each for each in await lab.disruptions("app") if each.kind == "restart"]
        assert restart.has_ended


async def test_files_keep_their_modes_and_writes_on_a_roomy_dynamic_disk(image, tmp_path):
    key = tmp_path / "key"
    key.write_text("secret\n")
    key.chmod(0o600)
    script = b"""
    cat /proc/self/personality
    stat -c '%a %u %n' /srv/key /srv/new /srv/new/conf
    cat /srv/key /srv/new/conf /etc/hosts
    echo rewritten >/srv/new/next && mv /srv/new/next /srv/new/conf
    """
    files = {"/link/key": key, "/link/new/conf": b"first\n", "/etc/hosts": b"own\n"}
    files["/server"] = script

    async with Lab(topology=TOPOLOGY) as lab:
        await lab.create_vm("app", "128MiB", container_image=image, files=files)
        await lab.expect(lambda now: now.vms["app"].state == "Offline", within_s=240)
        assert (await lab.output("app")).splitlines()[1:-1] == [
            "00000000",  # its addresses are random
            *("600 70 /srv/key", "755 70 /srv/new", "644 70 /srv/new/conf"),
            *("secret", "first", "own"),
        ]

        key.write_text("changed\n")
        await lab.run("vm", "set", "app", files=f"/link/key={key}", remove_files="/server")
        await lab.run("vm", "start", "app")
        await lab.wait_for_port("app", 81)
        read = await lab.exec("app", "/busybox cat /srv/key /srv/new/conf /server")
        assert read.stdout == f"changed\nrewritten\n{SERVER.decode()}"

        free_mib = (await lab.ssh("app", "df -m /data")).stdout.split()[-3]
        assert int(free_mib) > 2000
        (volume,) = await lab.run("csv", "list")
        assert volume["free_bytes"] > 1900 << 20

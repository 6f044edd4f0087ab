"""Tests share a VM with a program and a plain one: resets, and the faults inside guests."""

import asyncio
import select
import socket
import time

import pytest

from hvlab import Lab, NotSeen, Refused
from hvlab.lab import lifetime_of
from hvlab.lab._failure_report import sections, whole_consoles
from lab.oci.convert import VARIABLE
from protocol.event_ids import EventId
from tests.support.container_images import busybox, entry, folder, save_image
from tests.support.needs import needs_linux_guest, needs_program

pytestmark = [
    pytest.mark.live,
    needs_linux_guest,
    needs_program("debugfs", "e2fsprogs"),
    needs_program("cpio", "cpio"),
    needs_program("ssh", "openssh-client"),
]

TOPOLOGY = """
name: programs
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
san: {luns: [{name: data1, size: 2GiB, use: volume}]}
"""
SERVER = b"""
echo serving
httpd -f -p 81 -h /www &
wait
"""
RANDOM_AND_TIME = b"""#!/busybox sh
echo
head -c 16 /dev/urandom | xxd -p
echo $EPOCHREALTIME
"""
CGI_REQUEST = b"GET /cgi-bin/now HTTP/1.0\r\n\r\n"
ENTRY_POINT = """
set -e
cat /dev/fd/3 3</app.conf
cat <(echo substituted)
umask
echo $HOME
grep -c ' /dev/shm ' /etc/mtab
awk '$1 == "SigIgn:" { print $2 }' /proc/1/status
awk '$1 == "::1" { print $2 }' /etc/hosts
grep -cw app /etc/hosts
cat /proc/sys/net/ipv4/ping_group_range
mkdir /state
chown 70:70 /state
echo user:x:70:70::/state:/busybox >/etc/passwd
start-stop-daemon -S -n none -c 70:70 -a /busybox -- touch /state/own /dev/shm/own
stat -c %u /state/own /dev/shm/own
"""
"""What the entry points of official images rely on, before and after they give up root."""

BOOT_ID = "cat /proc/sys/kernel/random/boot_id"

DIFFER_AFTER_RESETS = {
    *("epoch", "steps", "uptime_s", "started_at", "disk_io", "dirty_bytes_per_s"),
    *("busy_processors", "sent_bytes_per_s", "disks", "checkpoint_files"),
}
"""What docs/reference/pytest.md lists: the counters, and the files that hold a disk's changes."""


async def set_up(lab, image):
    files = {"/app.conf": b"original\n"}
    await lab.create_vm("app", "128MiB", node="node1", container_image=image, files=files)
    await lab.create_vm("plain", "128MiB", node="node2", guest="linux")
    await lab.create_vm("off", "128MiB", guest="linux", start=False)
    await lab.create_vm("synthetic", "4MiB")
    await lab.wait_for_port("app", 81)
    await lab.wait_for_port("plain", 6379)
    await lab.reset_between_tests()


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    home = tmp_path_factory.mktemp("home")
    script = entry("www/cgi-bin/now", RANDOM_AND_TIME, mode=0o755)
    image = save_image(
        home / "app.tar",
        [[busybox(), entry("server", SERVER), folder("www/cgi-bin"), script]],
        Cmd=["/busybox", "sh", "/server"],
        ExposedPorts={"81/tcp": {}},
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_HOME", str(home / "labs"))
        patch.setenv(VARIABLE, str(home / "converted"))
        with Lab(topology=TOPOLOGY, check=True) as lab:
            asyncio.run(set_up(lab, image))
            yield lab


async def ask(address, request):
    reader, writer = await asyncio.open_connection(*address)
    writer.write(request)
    reply = await asyncio.wait_for(reader.read(), 120)
    writer.close()
    return reply.decode().split()


async def random_bytes(lab):
    return (await ask(await lab.wait_for_port("app", 81), CGI_REQUEST))[-2]


async def redis_time(lab):
    """Return the host's time before the request, and the guest's."""
    address = await lab.wait_for_port("plain", 6379)
    before = time.time()
    reply = await ask(address, b"TIME\r\nQUIT\r\n")
    return before, int(reply[2]) + int(reply[4]) / 1e6


async def app_time(lab):
    address = await lab.wait_for_port("app", 81)
    before = time.time()
    return before, float((await ask(address, CGI_REQUEST))[-1])


async def offset_range(lab, read_time):
    """Return the least and the most by which a guest's clock can be ahead of the host's."""
    before, guest_time = await read_time(lab)
    return guest_time - time.time(), guest_time - before


def assert_moved(before, after, by_s, tolerance_s=0.1):
    assert after[0] - before[1] - tolerance_s <= by_s <= after[1] - before[0] + tolerance_s


@pytest.fixture(scope="module")
def earlier():
    """What the first of two tests has seen."""
    return {}


@pytest.mark.parametrize("number", [1, 2])
async def test_nothing_is_left_of_the_test_before(lab, earlier, number):
    random = await random_bytes(lab)
    rows = await lab.run("vm", "list")
    seen = {
        (row["name"], key): row[key] for row in rows for key in row.keys() - DIFFER_AFTER_RESETS
    }

    assert random != earlier.get("random")
    assert "crng reseeded" in (await lab.ssh("plain", "dmesg")).stdout
    assert seen == earlier.get("seen", seen)
    assert await lab.output("app") == ""
    assert await lab.events(id=EventId.VM_PAUSED) == []
    assert "of test 1" not in str(list(sections(lifetime_of(lab))))
    assert "is being paused" not in str(list(sections(lifetime_of(lab))))

    earlier.update(random=random, seen=seen)
    await lab.ssh("app", f"echo of test {number} >/dev/console")
    await lab.run("vm", "pause", "synthetic")
    await lab.expect(lambda _: is_printed(lab, f"of test {number}"))
    assert await lab.events(id=EventId.VM_PAUSED)
    assert "of test 1" in whole_consoles(lifetime_of(lab))["console-app.txt"]
    assert "hvlab: ready" in whole_consoles(lifetime_of(lab))["console-plain.txt"]


async def is_printed(lab, text):
    return text in await lab.output("app")


async def test_time_goes_on_from_the_checkpoint_also_through_boots(lab):
    first = await offset_range(lab, redis_time)
    assert first[1] < -2  # the tests before have taken longer
    assert_moved(first, await offset_range(lab, app_time), 0)

    await lab.run("vm", "stop", "app")
    await lab.run("vm", "start", "app")
    assert_moved(first, await offset_range(lab, app_time), 0)
    assert_moved(first, await offset_range(lab, redis_time), 0)

    await lab.ssh("plain", "(sleep 1; reboot -f) >/dev/null 2>&1 &")
    await lab.expect(lambda now: not now.vms["plain"].ready, within_s=120)
    assert_moved(first, await offset_range(lab, redis_time), 0)
    assert [each.cause for each in await lab.disruptions("plain", longer_than_s=60)] == ["reboot"]


@pytest.mark.parametrize(("offset", "offset_s"), [("90s", 90), ("-2h", -7200)])
async def test_shifted_clock_stays_so_until_it_is_healed(lab, offset, offset_s):
    first = await offset_range(lab, redis_time)

    async with await lab.fault("shift-clock", "plain", offset=offset):
        assert_moved(first, await offset_range(lab, redis_time), offset_s)
        assert (await lab.migrate("plain", verify="full")).verified
        assert_moved(first, await offset_range(lab, redis_time), offset_s)

    assert_moved(first, await offset_range(lab, redis_time), 0)


async def assert_silent(lab, vm, port):
    """This also lets a second pass."""
    with pytest.raises(NotSeen):
        await lab.wait_for_port(vm, port, within_s=1)


@pytest.mark.parametrize(("stop", "go_on"), [("pause", "resume"), ("save", "start")])
async def test_heal_reaches_a_guest_that_did_not_run(lab, stop, go_on):
    first = await offset_range(lab, app_time)
    await lab.fault("shift-clock", "app", offset="1h")
    await lab.fault("kill-program", "app")
    await lab.run("vm", stop, "app")
    await assert_silent(lab, "app", 81)

    await lab.run("fault", "heal", "--all")
    await lab.run("vm", go_on, "app")

    assert_moved(first, await offset_range(lab, app_time), 0)


async def test_faults_outlast_pauses_and_saves(lab):
    first = await offset_range(lab, redis_time)
    await lab.fault("shift-clock", "plain", offset="-1h")
    address = await lab.wait_for_port("plain", 6379)

    with socket.create_connection(address, 120) as client:
        async with await lab.fault("pause-guest", "plain"):
            client.sendall(b"PING\r\n")
            await lab.run("fault", "pause", "node2")
            await lab.run("fault", "unpause", "node2")
            for command in ("pause", "resume", "save", "start"):
                await lab.run("vm", command, "plain")
            await lab.migrate("plain")
            await assert_silent(lab, "plain", 6379)
            readable, _, _ = select.select([client], [], [], 0)
            assert not readable
        assert await asyncio.to_thread(client.recv, 99) == b"+PONG\r\n"

    assert_moved(first, await offset_range(lab, redis_time), -3600)


async def test_killed_program_stays_dead_and_keeps_its_page_cache(lab):
    boot_id = (await lab.ssh("app", f"echo unsynced >/data/note; {BOOT_ID}")).stdout

    async with await lab.fault("kill-program", "app"):
        assert [fault.kind for fault in await lab.faults()] == ["kill-program"]
        with pytest.raises(NotSeen):
            await lab.wait_for_port("app", 81, within_s=0)
        with pytest.raises(Refused, match="killed"):
            await lab.exec("app", "/busybox true")
        assert (await lab.migrate("app", verify="full")).verified
        with pytest.raises(NotSeen):
            await lab.wait_for_port("app", 81, within_s=0)

    await lab.wait_for_port("app", 81)
    assert (await lab.ssh("app", f"cat /data/note; {BOOT_ID}")).stdout == f"unsynced\n{boot_id}"
    assert (await lab.output("app")).splitlines() == [
        "hvlab: the program exited with status 137 in a fault",
        "hvlab: the program starts",
        "serving",
    ]
    assert await lab.events(id=EventId.RESOURCE_FAILED) == []


async def test_boot_keeps_the_faults_and_a_synced_write_to_a_file(lab):
    await lab.exec("app", ["/busybox", "sh", "-c", "echo changed >/app.conf; sync /app.conf"])
    first = await offset_range(lab, app_time)
    await lab.fault("shift-clock", "app", offset="-1h")

    async with await lab.fault("kill-program", "app"):
        await lab.run("vm", "stop", "app")
        await lab.run("vm", "start", "app")
        await lab.ssh("app", "until [ -e /run/held ]; do sleep 0.2; done")
        assert "the program starts" not in await lab.output("app")

    assert_moved(first, await offset_range(lab, app_time), -3600)
    assert (await lab.exec("app", "/busybox cat /app.conf")).stdout == "changed\n"
    assert "hvlab_name=app" in (await lab.ssh("app", "cat /proc/cmdline")).stdout.split()
    stack = ["/busybox", "grep", "stack", "/proc/self/maps"]
    assert (await lab.exec("app", stack)).stdout != (await lab.exec("app", stack)).stdout


async def test_program_has_what_docker_gives_an_entry_point(lab):
    done = await lab.exec("app", ["/busybox", "sh", "-c", ENTRY_POINT])

    assert done.stdout.splitlines() == [
        *("original", "substituted", "0022", "/"),
        "1",  # /etc/mtab lists the mounts
        "0000000000000004",  # BusyBox itself ignores SIGQUIT; nothing else is inherited
        "localhost",
        "1",  # its own name has one address
        "0\t2147483647",
        *("70", "70"),
    ]


async def test_frozen_guest_is_silent_and_the_cluster_does_not_notice(lab):
    first = await offset_range(lab, redis_time)

    async with await lab.fault("pause-guest", "plain"):
        with pytest.raises(Refused, match="heal its fault pause-guest"):
            await lab.fault("shift-clock", "plain")
        with pytest.raises(NotSeen, match="does not answer"):
            await lab.wait_for_port("plain", 6379, within_s=11)  # longer than a heartbeat may take
        assert (await lab.run("vm", "show", "plain"))["guest_contact"] == "Ok"

    assert_moved(first, await offset_range(lab, redis_time), 0)
    (pause,) = await lab.disruptions("plain", longer_than_s=10)
    assert pause.kind == "pause"
    assert pause.cause == "frozen"


async def test_faults_that_cannot_apply_name_the_remedy_and_change_nothing(lab):
    remedies = {
        ("pause-guest", "synthetic"): "hvlab vm pause synthetic",
        ("shift-clock", "synthetic"): 'guest="linux"',
        ("kill-program", "synthetic"): "hvlab fault kill-guest synthetic",
        ("pause-guest", "off"): "hvlab vm start off",
        ("shift-clock", "off"): "hvlab vm start off",
        ("kill-program", "plain"): "--container-image",
        ("pause", "plain"): "hvlab fault pause-guest plain",
        ("kill", "app"): "hvlab fault kill-program app",
    }
    history = (await lab.run("fault", "list"))["history"]

    for (fault, vm), remedy in remedies.items():
        with pytest.raises(Refused, match=remedy):
            await lab.run("fault", fault, vm)
    with pytest.raises(Refused, match="kill-guest app"):
        await lab.run("fault", "add", "kill", "app")

    listed = await lab.run("fault", "list")
    assert listed["faults"] == []
    assert listed["history"] == history


async def test_real_time_is_set_before_the_test_begins(lab):
    assert (await offset_range(lab, redis_time))[1] < -2

    await lab.reset_between_tests(real_time=True)

    assert_moved((0, 0), await offset_range(lab, redis_time), 0)
    assert_moved((0, 0), await offset_range(lab, app_time), 0)

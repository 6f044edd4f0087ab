"""Production checkpoints of real Linux guests: a plain one, and one with a container image."""

import pytest

from lab.oci.convert import VARIABLE
from tests.live.cli import Cli
from tests.support.container_images import busybox, save_image
from tests.support.needs import needs_linux_guest, needs_program

pytestmark = [
    needs_linux_guest,
    needs_program("ssh", "openssh-client"),
    needs_program("debugfs", "e2fsprogs"),
    pytest.mark.slow,
]

TOPOLOGY = """\
name: checkpoints
personality: 2016
timing: {delay: 500ms, threshold: 60}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}}
san: {luns: [{name: d1, size: 2GiB, use: volume}]}
"""


class Lab(Cli):
    def ssh(self, vm, command):
        code, out, err = self.run("vm", "ssh", vm, "--timeout", "110", "--", command)
        assert code == 0, err
        return out.strip()

    def newest_has_memory(self, vm):
        return self.data("checkpoint", "list", vm)["checkpoints"][-1]["has_memory"]


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lab")
    image = save_image(folder / "app.tar", [[busybox()]], Cmd=["/busybox", "sleep", "100000"])
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(VARIABLE, str(folder / "images"))
        lab = Lab(folder, TOPOLOGY)
        with lab.running():
            options = ("--memory", "128MiB", "--checkpoint-type", "ProductionOnly")
            plain = ("--guest", "linux", "--disk", "16MiB")
            lab.data("vm", "create", "plain", *plain, *options, apart=True)
            lab.data("vm", "create", "app", "--container-image", str(image), *options, apart=True)
            yield lab


@pytest.mark.parametrize("vm", ["plain", "app"])
def test_checkpoint_has_a_file_that_was_not_synced_and_the_guest_writes_on(lab, vm):
    mounted = "until grep -q ' /data ' /proc/mounts; do usleep 50000; done"
    lab.ssh(vm, f"{mounted}; echo before >/data/file")

    lab.data("checkpoint", "create", vm, "one")
    lab.ssh(vm, "echo after >/data/file; sync")
    lab.data("checkpoint", "apply", vm, "one")
    lab.data("vm", "start", vm)

    assert not lab.newest_has_memory(vm)
    assert lab.ssh(vm, f"{mounted}; cat /data/file") == "before"


def test_guest_that_fails_to_freeze_follows_the_type_and_is_thawed(lab):
    """Its second file system fails, after the first was frozen."""
    lab.data("vm", "stop", "plain")
    lab.data("vm", "add-disk", "plain", "16MiB")
    lab.data("vm", "start", "plain")
    lab.ssh("plain", "mkfs.ext4 -q /dev/vdb && mount /dev/vdb /mnt && fsfreeze --freeze /mnt")

    code, out, _ = lab.run("checkpoint", "create", "plain", "refused")

    assert code == 1
    assert "could not freeze" in " ".join(out.split())
    lab.ssh("plain", "echo cached >/data/file")

    lab.data("vm", "set", "plain", "--checkpoint-type", "Production")
    lab.data("checkpoint", "create", "plain", "standard")
    lab.data("checkpoint", "apply", "plain", "standard")

    assert lab.newest_has_memory("plain")
    assert lab.ssh("plain", "cat /data/file; echo again >/data/file; sync") == "cached"

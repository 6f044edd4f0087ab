"""What `hvlab up` waits for when it resumes a lab."""

from cli.settled import Part, read_missing
from tests.live.model.machine import running_lab


def test_resume_does_not_wait_for_a_vm_that_only_a_paused_or_evicted_node_could_run(tmp_path):
    with running_lab(tmp_path) as (lab, run):
        run(lab.require("vm create a --memory 1MiB --no-ha --node node1"))
        run(lab.require("node pause node1"))
        run(lab.require("down --keep --power-cut"))
        run(lab.up())

        assert run(lab.fetch()).vms["a"].state != "Online"
        assert run(read_missing(lab._api)) == []

        run(lab.require("vm create b --memory 1MiB --disk 1MiB --volume node2:/VMs"))
        run(lab.require("fault kill node2"))
        lab.killed.add("node2")
        run(lab.settle())
        run(lab.require("node evict node2 --yes"))
        assert run(lab.fetch()).vms["b"].wish == "on"
        assert Part.VM not in {missing.part for missing in run(read_missing(lab._api))}

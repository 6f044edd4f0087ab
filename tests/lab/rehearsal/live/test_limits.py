"""What a rehearsal does with a program that does not end."""

from lab.cluster import make_topology
from lab.home import Home
from lab.rehearsal.labs import new_cluster, prepare_machine
from lab.rehearsal.script_process import OUTPUT_BYTES_MAX
from lab.rehearsal.subject import load_program
from lab.rehearsal.trial import Setup, run_on
from tests.support.pwsh import needs_pwsh


@needs_pwsh
async def test_output_without_end_meets_the_limits_of_time_and_size(tmp_path):
    topology = make_topology(1).with_winrm(True)
    setup = Setup(subject=load_program("yes", ()), topology=topology, timeout_s=1, hang_after_s=60)

    prepare_machine(topology, print)
    async with new_cluster(topology, Home(tmp_path / "home")) as cluster:
        run = await run_on(cluster, setup)

    assert "--timeout" in run.unfinished
    assert len(run.output) == OUTPUT_BYTES_MAX

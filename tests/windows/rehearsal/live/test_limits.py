"""What a rehearsal does with a program that does not end."""

import pytest

from lab.deploy.cluster import make_topology
from lab.process.home import Home
from tests.support.pwsh import needs_pwsh
from windows.rehearsal.labs import new_cluster, prepare_machine
from windows.rehearsal.script_process import OUTPUT_BYTES_MAX
from windows.rehearsal.subject import load_program, load_script
from windows.rehearsal.trial import Setup, run_on


@needs_pwsh
async def test_output_without_end_meets_the_limits_of_time_and_size(tmp_path):
    topology = make_topology(1).with_winrm(True)
    setup = Setup(subject=load_program("yes", ()), topology=topology, timeout_s=1, hang_after_s=60)

    prepare_machine(topology, print)
    async with new_cluster(topology, Home(tmp_path / "home")) as cluster:
        run = await run_on(cluster, setup)

    assert "--timeout" in run.unfinished
    assert len(run.output) == OUTPUT_BYTES_MAX


@needs_pwsh
@pytest.mark.parametrize(("ending", "exit_code"), [("exit 0", None), ("exit 3", 3)])
async def test_job_without_end_is_a_hang_unless_the_script_has_failed(tmp_path, ending, exit_code):
    script = tmp_path / "a.ps1"
    script.write_text(f"Start-Job {{\n Get-VM\n while ($true) {{ Start-Sleep 5 }} }}\n{ending}")
    topology = make_topology(1)
    subject = load_script(str(script), ())
    setup = Setup(subject=subject, topology=topology, timeout_s=300, hang_after_s=20)

    prepare_machine(topology, print)
    async with new_cluster(topology, Home(tmp_path / "home")) as cluster:
        run = await run_on(cluster, setup)

    assert [call.cmdlet for call in run.calls] == ["Get-VM"]
    assert run.exit_code == exit_code
    assert run.unfinished == ""
    assert (run.hang and run.hang.place.line) == (None if exit_code else 3)

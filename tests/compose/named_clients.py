"""What `make compose-test` checks of named clients. It gives this file to pytest."""

import json
import os
import subprocess
import sys
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import pytest
import pytest_asyncio
import yaml

from hvlab import Lab, NamedClient, Refused
from lab.containers.client_container import IMAGE_LABEL
from lab.net.compose.docker import compose_files, list_labelled, run_command

TOPOLOGY = """\
name: clients
timing: {delay: 1s, threshold: 60}
networks: {lan: {subnet: 10.77.3.0/24, gateway: true}}
nodes: {node1: , node2: }
"""
FETCH = """\
import sys, urllib.request
print(urllib.request.urlopen(f"http://{sys.argv[1]}/", timeout=int(sys.argv[2])).read().decode())
"""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab() -> AsyncIterator[Lab]:
    async with Lab(topology=TOPOLOGY, fabric="compose") as started:
        for vm in ("db1", "db2"):
            await started.create_vm(vm, "128MiB", guest="linux", node="node1")
        for vm in ("db1", "db2"):
            await started.wait_for_port(vm, 80)
        yield started


async def reaches(client: NamedClient, vm: str, within_s: int = 30) -> bool:
    fetched = await client.run(["python", "-c", FETCH, vm, str(within_s)], check=False)
    return fetched.stdout.strip() == vm


def client_containers() -> list[str]:
    return run_command(["docker", "ps", "--quiet", f"--filter=label={IMAGE_LABEL}"]).split()


async def test_each_container_reaches_its_side_of_a_partition(lab: Lab) -> None:
    left = await lab.add_client("left")
    with pytest.raises(Refused, match="runs already"):
        await lab.add_client("left")
    await lab.migrate("db1", to="node2")

    async with await lab.fault("partition", "db1,left db2"):
        assert await reaches(left, "db1")
        assert not await reaches(left, "db2", within_s=2)

    assert await reaches(left, "db2")


async def test_command_runs_a_container_with_the_users_files(lab: Lab, tmp_path: Path) -> None:
    (tmp_path / "fetch.py").write_text(f"{FETCH}sys.exit(7)")
    client = (sys.executable, "-m", "hvlab", "client", "db1", "--as", "app")

    done = subprocess.run(  # noqa: ASYNC221
        [*client, "--", "python", "fetch.py", "db2", "30"],
        cwd=tmp_path,
        env={**os.environ, "HVLAB_API": lab.api},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.stdout.strip() == "db2", done.stderr
    assert done.returncode == 7
    assert client_containers() == []


async def test_service_of_the_manual_is_a_client(lab: Lab, tmp_path: Path) -> None:
    manual = (Path(__file__).parents[2] / "compose/README.md").read_text()
    example = manual.partition("### Named clients")[2].partition("```yaml")[2].partition("```")[0]
    service = yaml.safe_load(example)["services"]["app"]
    (console,) = list_labelled("container", "com.docker.compose.service=console", "hvlab.lab")
    del service["depends_on"]  # the console is in another project
    service["volumes_from"] = [f"container:{console}"]
    program = {
        "image": service["image"],
        "entrypoint": ["python", "-c", FETCH, "db1", "30"],
        "network_mode": "service:app",
    }
    file = tmp_path / "compose.yaml"
    file.write_text(json.dumps({"version": "2.4", "services": {"app": service, "fetch": program}}))
    compose = partial(compose_files, "hvlab-named-client", [file])
    try:
        compose("up", "--detach", "app")
        await lab.expect(lambda _: "app has 10.127.1." in compose("logs", "app"), within_s=60)

        assert compose("run", "--rm", "-T", "fetch").strip() == "db1"
    finally:
        compose("down")

"""The addresses at which a running Compose lab serves the host."""

import re
import subprocess

from lab.common.errors import LabError
from lab.common.polling import until
from lab.containers.compose_file import CONSOLE
from lab.net.compose.docker import (
    container,
    project_objects,
    run_command,
)
from lab.net.fabric.layout import DEFAULT_PORTS

TIMEOUT_S = 180.0
POLL_INTERVAL_S = 0.25
LOGIN_URL = re.compile(r"http://127\.0\.0\.1:\d+/\S*")


def api_urls() -> str:
    """Return the comma-separated API URLs of the running lab's coordinators."""
    ports = project_objects("container", form="{{.Ports}}")
    addresses = re.findall(rf"(127\.0\.0\.1:\d+)->{DEFAULT_PORTS.api}/tcp", " ".join(ports))
    if not addresses:
        raise LabError("no coordinator container is running: see docker ps --all")
    return ",".join(f"http://{at}" for at in sorted(addresses))


async def console_url(container_id: str = "") -> str:
    """Wait until the console's container has printed its address since it last started."""
    container_id = container_id or container(CONSOLE)

    async def printed() -> str | None:
        template = "{{.State.Running}} {{.State.StartedAt}}"
        is_running, since = run_command(
            ["docker", "inspect", "--format", template, container_id]
        ).split()
        if is_running != "true":
            raise LabError(f"the console's container exited: {_last_log_line(container_id)}")
        url = LOGIN_URL.search(run_command(["docker", "logs", "--since", since, container_id]))
        return url[0] if url else None

    return await until("the console printed no address", printed, TIMEOUT_S, POLL_INTERVAL_S)


def _last_log_line(container_id: str) -> str:
    argv = ["docker", "logs", "--tail", "1", container_id]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    return (done.stderr or done.stdout).strip()

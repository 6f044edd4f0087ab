"""What `make compose-test` checks: the steps of compose/README.md, with Docker's own commands."""

import http.cookiejar
import re
import secrets
import shutil
import sys
import tempfile
import urllib.error
import urllib.request
from collections.abc import Sequence
from pathlib import Path

from cli.io.client import Client
from lab.common.errors import LabError
from lab.common.polling import until
from lab.containers.complete_file import CHECK_SERVICE
from lab.containers.compose_file import CONSOLE
from lab.containers.demo import hvlab, run_demo
from lab.containers.published import api_urls, console_url
from lab.net.compose.docker import (
    IMAGE,
    profile_files,
    project_objects,
    run_command,
    topology_path,
)
from lab.topology.topology import load_topology
from protocol.event_ids import EventId
from protocol.io.packages import child_environment
from protocol.tokens import TOKEN_VARIABLE
from tests.compose import access, clients
from tests.compose.project import TIMEOUT_S, Note, Project, expect

POLL_INTERVAL_S = 0.25
POST_COPY = "--policy=post-copy"
LEGACY_COMPOSE = "docker-compose"


class Walkthrough:
    """A user's session in the `compose` folder of a checkout."""

    def __init__(self, folder: Path, profiles: Sequence[str], note: Note) -> None:
        topology = load_topology(topology_path(*profiles))
        files = tuple(path.name for path in profile_files(profiles))
        self._project = Project(folder=folder, files=files, topology=topology, note=note)
        self._note = note
        self._hvlab = self._project.hvlab
        self._samples = list(topology.vms)
        self._nodes = list(topology.nodes)

    async def run(self, *, build: bool, powershell: bool, linux: bool = False) -> None:
        """Start the lab, use it, and restart it. Raises LabError at the first wrong result."""
        project = self._project
        self._note("docker compose up --wait")
        await project.up(*(["--build"] if build else []))
        url = await console_url()
        await self._expect_vms(self._samples)
        self._note(f"docker compose exec shows {' and '.join(self._samples)} running")
        await self._check_access(url)
        access.check_other_user(project)
        await clients.check_host(project)
        has_generator = build or "HVLAB_HEY_IMAGE" in project.env
        if has_generator and project.client_network == "management":
            await clients.check_load(project)
        else:
            self._note("not checked: the load generator needs hey and a network named management")
        if powershell:
            await self._check_powershell()
        if linux:
            clients.check_linux_guest(project)
        await run_demo(api_urls(), self._note)
        await self._check_faults()
        self._check_post_copy_is_refused()
        self._check_experiment()
        kept = await self._check_restart(url)
        await self._check_legacy_compose(kept)

    async def _check_restart(self, url: str) -> list[str]:
        """Return the VMs that remain."""
        project = self._project
        api = Client(api_urls(), timeout_s=TIMEOUT_S)
        before = (await api.get("/status"))["cluster_id"]
        deleted = self._samples[-1]
        self._hvlab("vm", "stop", deleted)
        self._hvlab("vm", "delete", deleted)
        kept = [row["name"] for row in await api.vms()]
        since = (await api.get("/log", limit=1))[-1]["index"]
        project.compose("restart")
        exited = project.compose("ps", "--status=exited", "--services").split()
        expect("the stopped services after a restart", set(exited) - {CHECK_SERVICE}, set())
        await project.up()
        expect("the console's address after a restart", await console_url(), url)
        await self._expect_vms(kept)
        after = (await api.get("/status"))["cluster_id"]
        expect("the cluster's id after a restart", after, before)
        await self._expect_resumed(kept, since)
        self._note(
            f"after a restart, {' and '.join(kept)} have resumed and {deleted} stays deleted"
        )
        return kept

    async def _check_legacy_compose(self, vms: Sequence[str]) -> None:
        project = self._project
        version = shutil.which(LEGACY_COMPOSE) and run_command(
            [LEGACY_COMPOSE, "version", "--short"]
        )
        if not (version and version.startswith("1.")):
            self._note(f"not checked: {LEGACY_COMPOSE} 1.29 is not installed")
            return
        since = (await Client(api_urls()).get("/log", limit=1))[-1]["index"]
        project.compose("down")
        env = {"HVLAB_BASE": IMAGE, **project.env}  # it has no pull policy, and builds nothing here
        token = env[TOKEN_VARIABLE] = secrets.token_hex()
        run_command([LEGACY_COMPOSE, "up", "--detach"], env=env, cwd=project.folder)
        await self._expect_vms(vms)
        await self._expect_resumed(vms, since)
        expect("the token that hvlab token prints", self._hvlab("token")["token"] == token, True)
        status = _http_status(f"{api_urls().split(',')[0]}/api/v1/status", token)
        expect("the API's answer to the user's own token", status, 200)
        access.check_other_user(project)
        self._note(f"after down, {LEGACY_COMPOSE} {version} starts the same lab, with a set token")

    async def _expect_vms(self, names: Sequence[str]) -> None:
        api = Client(api_urls(), timeout_s=TIMEOUT_S)

        async def are_online() -> bool | None:
            return all(row["running"] for row in await api.vms()) or None

        await until("the VMs did not start", are_online, TIMEOUT_S, POLL_INTERVAL_S)
        listed = [row["name"] for row in self._hvlab("vm", "list")]
        expect("the VMs", sorted(listed), sorted(names))

    async def _expect_resumed(self, names: Sequence[str], since: int) -> None:
        events = await Client(api_urls()).get("/log", after=since, limit=1000)
        resumed = {event["vm"] for event in events if event["id"] == EventId.SAVED_STATE_RESTORED}
        expect("the VMs that resumed", resumed, set(names))
        lost = [event["vm"] for event in events if event.get("memory")]
        expect("the VMs that gave up their memory", lost, [])

    async def _check_faults(self) -> None:
        api = Client(api_urls(), timeout_s=TIMEOUT_S)
        node = self._nodes[-1]

        async def wait_for(state: str) -> None:
            async def has_state() -> bool | None:
                return (await api.node(node))["state"] == state or None

            await until(f"{node} did not become {state}", has_state, TIMEOUT_S, POLL_INTERVAL_S)

        self._hvlab("fault", "isolate", node)
        await wait_for("Down")
        await hvlab(api_urls(), "fault", "kill", node)  # the host's command finds the lab
        healed = [row["fault"] for row in self._hvlab("fault", "heal", "--all")["healed"]]
        expect("the healed faults", healed, ["isolate", "kill"])
        await wait_for("Up")
        await self._expect_vms([row["name"] for row in await api.vms()])
        self._note(f"hvlab fault isolated and killed {node}, and healed both")

    def _check_post_copy_is_refused(self) -> None:
        refusal = ""
        try:
            self._project.compose("exec", "-T", CONSOLE, "hvlab", "migrate", clients.WEB, POST_COPY)
        except LabError as error:
            refusal = str(error)
        expect("the remedy for a refused post-copy", "userfaultfd: true" in refusal, True)
        self._note("post-copy is refused, with the remedy")

    def _check_experiment(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            file = Path(name, "link.yaml")
            file.write_text("{fixed: {memory: 8MiB, link: 250Mbit/s}, repeats: 1, warmup: 0}")
            options = ("--api", api_urls(), "--output", f"{name}/results")
            argv = [sys.executable, "-m", "lab", "experiment", str(file), *options]
            run_command(argv, env=child_environment())
            expect("a report on the host", Path(name, "results/report.html").exists(), True)
        self._note("the host's experiment changes a link of the lab")

    async def _check_access(self, url: str) -> None:
        expect("the console's answer", _http_status(url), 200)
        expect("the console's answer without a token", _http_status(url.partition("?")[0]), 401)
        token = (await hvlab(api_urls(), "token"))["token"]
        for api in api_urls().split(","):
            status = _http_status(f"{api}/api/v1/status")
            expect("the API's answer without a token", status, 401)
            expect("its answer with the token", _http_status(f"{api}/api/v1/status", token), 200)
        ports = " ".join(project_objects("container", form="{{.Ports}}"))
        expect("the published addresses", set(re.findall(r"(\S+):\d+->", ports)), {"127.0.0.1"})
        self._note("the console and the API need a token")

    async def _check_powershell(self) -> None:
        answer = self._hvlab("shell", "-Command", "(Get-ClusterNode | Sort-Object Name).Name")
        expect("the nodes in PowerShell", answer["output"], sorted(self._nodes))
        answer = await hvlab(api_urls(), "shell", "-Command", "(Get-ClusterNode).Count")
        expect("the nodes in the host's PowerShell", answer["output"], [len(self._nodes)])
        self._note("hvlab shell runs PowerShell, in the lab and on the host")


def _http_status(url: str, token: str = "") -> int:
    """Open `url` as a browser would: with cookies, and without a proxy for loopback."""
    cookies = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
    opener = urllib.request.build_opener(cookies, urllib.request.ProxyHandler({}))
    if token:
        opener.addheaders.append(("Authorization", f"Bearer {token}"))
    try:
        with opener.open(url, timeout=TIMEOUT_S) as response:
            return int(response.status)
    except urllib.error.HTTPError as refusal:
        with refusal:
            return refusal.code
    except OSError as exc:
        raise LabError(f"cannot open {url.partition('?')[0]}: {exc}") from exc

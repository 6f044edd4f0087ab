"""Three equal labs: one is changed by the console, and the others by the commands that it shows."""

import contextlib
import json
import re
import shlex
import subprocess
import sys
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from playwright.sync_api import expect

from cli.paths import path
from console.model.scripts.lines import HVLAB, POWERSHELL, literal
from console.model.scripts.translate import UNTRANSLATED
from protocol.client.io.api_client import PREFIX
from tests.console.driver import open_console, running_lab
from tests.live.cli import ROOT
from tests.support.pwsh import PowerShell

SETTLED_WITHIN_MS, POLL_MS = 40_000, 100
LISTS = (
    *("/nodes", "/networks", "/disks", "/volumes", "/vhds", "/switches", "/installations"),
    *("/groups", "/quorum", "/migration-networks", "/cluster/properties", "/validations"),
)
VOLATILE = {
    *("guid", "vm_guid", "VmId", "id", "parent", "current", "parent_checkpoint_id", "last_job"),
    *("address", "addresses", "mac", "seed", "incarnation", "registered", "epoch", "index"),
    *("lease_s", "silent_s", "uptime_s", "seconds", "created_at", "begun_at", "ended_at"),
    *("report", "steps", "dirty_bytes_per_s", "free_bytes", "memory_kept_bytes", "routes"),
    *("copied_bytes", "total_bytes", "MigrationProgress", "busy_processors", "disk_io"),
}
"""Identifiers, times and measurements, which differ between equal labs."""


def _flat(value, at=""):
    if isinstance(value, dict):
        for key in value.keys() - VOLATILE:
            yield from _flat(value[key], f"{at}.{key}")
    elif isinstance(value, list):
        for index, element in enumerate(value):
            yield from _flat(element, f"{at}[{index}]")
    else:
        yield at, re.sub(r"\d{13}", "TIME", value) if isinstance(value, str) else value


class Observer:
    """Reads a lab through its API."""

    def __init__(self, lab):
        self.api, self._token = lab.started["api"], lab.data("token")["token"]

    def get(self, where):
        headers = {"Authorization": f"Bearer {self._token}"}
        request = urllib.request.Request(f"{self.api}{PREFIX}{where}", headers=headers)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(request, timeout=30) as reply:
                return json.load(reply)
        except urllib.error.HTTPError as error:
            with error:
                return {"error": error.code}

    def state(self):
        replies = {where: self.get(where) for where in LISTS}
        vms = self.get("/vms")
        for vm in vms if isinstance(vms, list) else ():
            replies[vm["name"]] = self.get(path("vms", vm["name"]))
            replies[f"{vm['name']} tree"] = self.get(path("vms", vm["name"], "checkpoints"))
            replies[f"{vm['name']} group"] = self.get(path("groups", vm["name"]))
        return dict(_flat(replies))


class Mirror:
    def __init__(self, ui, labs, pwsh, folder):
        self.folder = folder
        self.ui, self._labs, self._pwsh = ui, labs, pwsh
        self.observers = {shell: Observer(lab) for shell, lab in labs.items()}
        self.pane = ui.dialog.get_by_role("region", name="Commands")

    def shown(self, text, remarks=None):
        """Wait for `text`, check the remarks, and return the commands as a user copies them."""
        expect(self.pane).to_contain_text(text)
        expect(self.pane).not_to_contain_text(UNTRANSLATED)
        scripts = {}
        for shell in (POWERSHELL, HVLAB):
            group = self.pane.get_by_role("group", name=shell)
            expect(group.get_by_role("note")).to_contain_text((remarks or {}).get(shell, []))
            expect(group.get_by_role("note")).to_have_count(len((remarks or {}).get(shell, [])))
            code = group.get_by_role("code")
            if code.count():
                code.click()
                scripts[shell] = self.ui.page.evaluate("getSelection().toString()")
        print(*scripts.values(), sep="\n")
        return scripts

    def sh(self, script, shell=HVLAB):
        lab = self._labs[shell]
        function = f'hvlab() {{ "{sys.executable}" -m lab "$@"; }}\n'
        done = subprocess.run(
            ["sh", "-ec", function + script],
            cwd=ROOT,
            env=lab.env,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, (script, done.stdout, done.stderr)

    def everywhere(self, script):
        """Run `hvlab` commands in all three labs."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda shell: self.sh(script, shell), self._labs))
        self.settle()

    def check(self, text, ok="Run", *, powershell=(), hvlab=(), differs=()):
        """Press `ok`, run what was shown, and wait until the three labs have changed alike.

        `powershell` and `hvlab` are the expected remarks. `differs` has parts of the keys that a
        remark excuses in PowerShell's lab. A lab without commands gets those of the other shell.
        """
        scripts = self.shown(text, {POWERSHELL: list(powershell), HVLAB: list(hvlab)})
        before = self.observers["console"].state()
        with ThreadPoolExecutor() as pool:
            runs = [pool.submit(self.run, scripts, shell) for shell in (POWERSHELL, HVLAB)]
            self.ui.press(ok)
            for run in runs:
                run.result()
        state = self.settle(before, differs)
        expect(self.ui.page.get_by_role("dialog").get_by_role("alert")).to_have_text([])
        return state

    def run(self, scripts, shell):
        if HVLAB in scripts and (shell == HVLAB or POWERSHELL not in scripts):
            return self.sh(scripts[HVLAB], shell)
        if shell == HVLAB:
            return self.sh(shlex.join(["hvlab", "shell", "-Command", scripts[POWERSHELL]]))
        return self._pwsh(f"Set-Location {literal(self.folder)}\n{scripts[POWERSHELL]}")

    def settle(self, before=None, differs=()):
        """Wait until the labs are equal twice in a row, and return the state."""
        last = None
        for _ in range(SETTLED_WITHIN_MS // POLL_MS // 2):
            states = {shell: observer.state() for shell, observer in self.observers.items()}
            own = states.pop("console")
            differences = {
                (shell, key): (own.get(key), state.get(key))
                for shell, state in states.items()
                for key in own.keys() | state.keys()
                if own.get(key) != state.get(key)
                and not (shell == POWERSHELL and any(part in key for part in differs))
            }
            if not differences and own != before and own == last:
                return own
            last = own
            self.ui.page.wait_for_timeout(POLL_MS)
        print("The console shows:", self.ui.page.get_by_role("alert").all_inner_texts())
        raise AssertionError("\n".join(map(str, sorted(differences.items()))) or "nothing changed")


@contextlib.contextmanager
def mirrored(browser, folders, topology, *options):
    """Start the three labs, and a console that shows commands. `folders` is `tmp_path_factory`."""
    with contextlib.ExitStack() as stack:
        labs = {}

        def start(shell, folder):
            lab = running_lab(folder, topology, *options, has_console=shell == "console")
            labs[shell] = stack.enter_context(lab)

        with ThreadPoolExecutor() as pool:
            shells = ("console", POWERSHELL, HVLAB)
            paths = [folders.mktemp(shell) for shell in shells]  # mktemp is not thread-safe
            list(pool.map(start, shells, paths))
        lab = labs[POWERSHELL]
        options = {"default_node": "node1", "drives": Path(lab.started["state_dir"], "drives")}
        pwsh = stack.enter_context(PowerShell(lab.started["api"], environ=lab.env, **options))
        ui = stack.enter_context(open_console(browser, labs["console"].url))
        ui.page.get_by_role("switch", name="Show commands").click()
        yield Mirror(ui, labs, pwsh, folders.mktemp("files"))

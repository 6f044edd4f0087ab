"""`hvlab vm pause`, `resume` and `shut-down`: when they succeed, and what they report."""

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.fake_api import error
from tests.cli.invocation import call

RUNNING = {"name": "web", "node": "node1", "state": "Online", "wish": "on", "reason": ""}
RUNNING |= {"power_state": "Running", "paused": False, "shutdown_failure": ""}
PAUSED = RUNNING | {"power_state": "Paused", "paused": True}
STOPPING = RUNNING | {"state": "OfflinePending", "wish": "off", "power_state": "Stopping"}
OFF = STOPPING | {"state": "Offline", "power_state": "Off"}


def test_pause_waits_until_the_guest_is_paused(api):
    pausing = PAUSED | {"power_state": "Pausing"}
    api.respond("POST /vms/web/pause", (202, pausing))
    api.respond("GET /vms/web", (200, pausing), (200, PAUSED))

    result = call(api.url, "vm", "pause", "web")

    assert (result.code, result.out) == (EXIT_OK, "web is Paused on node1.\n")


def test_pause_fails_if_the_guest_is_paused_only_for_lack_of_a_lease(api):
    api.respond("POST /vms/web/pause", (202, RUNNING))
    api.respond("GET /vms/web", (200, PAUSED | {"paused": False}))

    assert call(api.url, "vm", "pause", "web").code == EXIT_FAILED


def test_resume_of_running_vm_succeeds(api):
    api.respond("POST /vms/web/resume", (409, error("not-paused", "VM web is not paused.")))
    api.respond("GET /vms/web", (200, RUNNING))

    assert call(api.url, "vm", "resume", "web").code == EXIT_OK


def test_shut_down_fails_if_the_guest_had_to_be_turned_off(api):
    api.respond("POST /vms/web/shut-down", (202, STOPPING))
    api.respond("GET /vms/web", (200, STOPPING), (200, OFF | {"shutdown_failure": "it hung"}))

    result = call(api.url, "vm", "shut-down", "web", "--timeout", "5")

    assert result.code == EXIT_FAILED
    assert "it hung" in result.err

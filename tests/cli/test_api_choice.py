"""Which API endpoint a command uses, and when it retries."""

import os
from base64 import b64decode
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_NO_API, EXIT_OK
from tests.authority import make_certificate
from tests.cli.fake_api import FakeApi, error, serving
from tests.cli.invocation import call
from tests.support.cli.commands import VM


@pytest.mark.live
def test_without_an_api_it_is_exit_code_3() -> None:
    with serving(FakeApi()) as gone:
        url = gone.url

    result = call(url, "status")

    assert result.code == EXIT_NO_API
    assert result.err == f"hvlab: cannot reach the API at {url}: Connection refused\n"


def test_unreachable_coordinator_is_skipped(api: FakeApi) -> None:
    with serving(FakeApi()) as gone:
        pass
    api.respond("GET /vms", (200, [VM]))

    result = call(f"{gone.url},{api.url}/api/v1/", "vm", "list", "--json", timeout_s=5.0)

    assert (result.code, result.data) == (EXIT_OK, [VM])


def test_leader_is_chosen_among_several_coordinators(api: FakeApi) -> None:
    with serving(FakeApi()) as leader:
        api.respond(
            "GET /status/summary", (200, {"leader": "c2", "leader_api": f"{leader.url}/api/v1"})
        )
        leader.respond("GET /status/summary", (200, {"leader": "c2", "leader_api": None}))
        leader.respond("GET /vms", (200, [VM]))

        assert call(f"{api.url},{leader.url}", "vm", "list", "--json").data == [VM]


@pytest.mark.live
def test_url_password_is_sent_to_the_server_and_hidden_in_errors() -> None:
    with serving(FakeApi()) as api:
        url = api.url.replace("//", "//op:s%C3%A9cret@")
        api.respond("GET /vms", (200, []))
        assert call(url, "vm", "list", "--json").data == []
        assert b64decode(api.credentials.removeprefix("Basic ")) == "op:s\u00e9cret".encode()
        host = api.url

    result = call(url, "vm", "list")

    assert result.err == f"hvlab: cannot reach the API at {host}: Connection refused\n"


def test_another_server_is_not_taken_for_the_api(api: FakeApi) -> None:
    api.answers["GET /status/summary"] = [(404, "<html>")]

    assert call(api.url, "status").code == EXIT_NO_API


def test_lost_response_to_a_write_is_inconclusive_and_not_retried(api: FakeApi) -> None:
    api.respond("POST /vms", (0, None))

    result = call(api.url, "vm", "create", "a", "--memory", "1MiB", timeout_s=5.0)

    assert result.code == EXIT_INCONCLUSIVE
    assert "may have happened" in result.err
    assert len(api.asked) == 1


@pytest.mark.parametrize("status", [502, 503, 504])
def test_a_proxys_error_for_a_write_is_inconclusive_and_not_retried(api: FakeApi, status) -> None:
    api.answers["POST /vms"] = [(status, "no backend")]

    result = call(api.url, "vm", "create", "a", "--memory", "1MiB", timeout_s=5.0)

    assert result.code == EXIT_INCONCLUSIVE
    assert len(api.asked) == 1


def test_an_unknown_outcome_is_inconclusive(api: FakeApi) -> None:
    api.respond("POST /vms/sql01/stop", (504, error("unknown", "It may have been done: look.")))

    assert call(api.url, "vm", "stop", "sql01").code == EXIT_INCONCLUSIVE


def test_request_that_definitely_had_no_effect_is_retried(api: FakeApi) -> None:
    api.respond("POST /vms/sql01/start", (503, error("no-leader", "Wait.")), (202, {}))
    api.respond("GET /vms/sql01", (0, None), (200, VM))

    result = call(api.url, "vm", "start", "sql01", timeout_s=5.0)

    assert (result.code, result.out) == (EXIT_OK, "sql01 was started: Online on node1.\n")


@pytest.mark.parametrize("code", ["view-pending", "files-remain"])
def test_refusal_is_final_because_the_coordinator_has_waited(api: FakeApi, code: str) -> None:
    api.respond("DELETE /nodes/node4", (409, error(code, "Still busy.")), (200, {}))

    result = call(api.url, "node", "evict", "node4", "--yes", timeout_s=5.0)

    assert result.code == EXIT_FAILED
    assert "Still busy" in result.err


def test_write_rejected_by_a_follower_is_sent_to_the_leader(api: FakeApi) -> None:
    with serving(FakeApi()) as leader:
        api.respond("POST /vms/sql01/start", (421, error("not-leader", "c2 leads, ask it.")))
        api.respond("GET /status/summary", (200, {"leader_api": f"{leader.url}/api/v1"}))
        api.respond("GET /vms/sql01", (200, VM))
        leader.respond("POST /vms/sql01/start", (202, {}))

        assert call(api.url, "vm", "start", "sql01").code == EXIT_OK
        assert leader.asked == [("POST /vms/sql01/start", {})]


def test_not_leader_error_is_shown_if_no_leader_address_is_known(api: FakeApi) -> None:
    api.respond("POST /vms/sql01/start", (421, error("not-leader", "c2 leads, ask it.")))
    api.respond("GET /status/summary", (200, {"leader_api": None}))

    result = call(api.url, "vm", "start", "sql01")

    assert (result.code, result.err) == (EXIT_FAILED, "hvlab: c2 leads, ask it.\n")


def test_https_api_requires_a_trusted_certificate(
    api: FakeApi, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    both, secret = make_certificate(tmp_path)
    api.respond("GET /vms", (200, []))

    with serving(api, secret):
        monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
        assert call(api.url, "vm", "list", "--json").code == EXIT_NO_API
        monkeypatch.setenv("SSL_CERT_FILE", str(both))
        assert call(api.url, "vm", "list", "--json").data == []

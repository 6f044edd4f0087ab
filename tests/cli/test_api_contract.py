"""The fake API refuses canned answers that the real API could not give."""

import pytest

from tests.cli.fake_api import FakeApi, error


@pytest.mark.parametrize(
    ("request_line", "answer", "named"),
    [
        ("GET /machines", (200, []), "no such route"),
        ("POST /vms", (200, {}), "201"),
        ("GET /vms/a", (200, {"colour": "red"}), "colour"),
        ("GET /vms/a", (200, {"epoch": "1"}), "epoch"),
        ("GET /vms/a", (200, {"state": "Sleepy"}), "Sleepy"),
        ("GET /clusters/C2/vms", (200, [{"disks": [{"size": 1}]}]), "0.disks.0.size"),
        ("GET /vms/a", (404, {"error": "unknown-vm"}), "error"),
    ],
)
def test_answer_that_breaks_the_contract_is_refused(request_line, answer, named):
    with pytest.raises(AssertionError, match=f"like this: .*{named}"):
        FakeApi().respond(request_line, answer)


def test_partial_rows_errors_and_broken_connections_are_accepted():
    api, answers = FakeApi(), [(200, {"name": "a"}), (404, error("unknown-vm", "No.")), (0, None)]

    api.respond("GET /vms/a", *answers)

    assert api.answers == {"GET /vms/a": answers}

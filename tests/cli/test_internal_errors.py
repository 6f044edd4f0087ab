"""A bug is marked in the JSON of an error, whose code stays the general one."""

from cli.errors import InternalError, error_for_response, error_json


def test_crash_of_a_command_keeps_its_code():
    error = error_json(InternalError("a bug"))["error"]

    assert error == {"code": "failed", "message": "a bug", "internal": True}


def test_crash_of_a_request_differs_from_an_unknown_outcome():
    crash = error_json(error_for_response(500, "internal", "a bug", {}))["error"]
    timeout = error_json(error_for_response(504, "unknown-outcome", "late", {}))["error"]

    assert crash == {"code": "inconclusive", "message": "a bug", "internal": True}
    assert timeout == {"code": "inconclusive", "message": "late"}

"""The replies that `protocol.client.io.batch` reads from the processes that work for a test."""

import json

from cli.errors import error_json
from lab.common.errors import LabError


def print_reply(exit_code: int, answer: object) -> None:
    print(json.dumps({"exit": exit_code, "answer": answer}), flush=True)


def print_failure(error: LabError) -> None:
    print_reply(error.exit_code, error_json(error))

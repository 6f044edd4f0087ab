"""A lab whose set-up runs only if no earlier test run has kept its result. See `lab/cache`."""

import json
import logging
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from hvlab._plugin.names import KEPT, REBUILD_VARIABLE
from hvlab._plugin.notes import add_note
from hvlab._set_up.fingerprint import Fingerprint, name_of, source_folder
from hvlab._set_up.inputs import Inputs
from hvlab._set_up.places import portable_name
from hvlab.errors import is_expected
from hvlab.lab._connection import Connection

__tracebackhide__ = is_expected

Started = Mapping[str, Any]
"""What `hvlab up --json` prints."""


class KeptLab:
    """All methods block."""

    def __init__(
        self, set_up: Callable[[Any], Awaitable[object]], key: object, options: Mapping[str, object]
    ) -> None:
        if not callable(set_up):
            raise TypeError("invalid set_up: pass the async function itself, and do not call it")
        self.set_up = set_up
        self._key = key
        self._options = options
        self._request: dict[str, Any] = {}
        self._began_at = 0.0
        self._reason = ""
        """Why the lab is built."""

    def restore(self, connection: Connection, topology: str) -> Started | None:
        """Start a copy of the kept lab, or return None if the set-up has to run."""
        self._began_at = time.time()
        folder = source_folder(self.set_up)
        code = Fingerprint(self.set_up, folder)
        key = Fingerprint(self._key, folder)
        self._request = {
            "name": connection.name,
            "options": self._options,
            "set_up": {
                "name": name_of(self.set_up),
                "folder": str(folder),
                "code": code.digest,
                "files": [*code.files, *key.files],
                "key": key.digest,
            },
        }
        if connection.is_compose:
            self._reason = "a lab in containers is not kept"
        elif os.environ.get(REBUILD_VARIABLE):
            self._reason = "a rebuild was asked for"
        else:
            reply = self._ask(connection, "restore", topology)
            self._reason = reply.get("reason", "")
            if not self._reason:
                self._report("restored", "nothing that it depends on has changed")
                return reply
        return None

    def store(self, connection: Connection, topology: str, inputs: Inputs) -> Started | None:
        """Keep the lab, which then runs on in new processes. Return None if it is in containers."""
        if connection.is_compose:
            self._report("built", self._reason)
            return None
        reply = self._ask(
            connection,
            "store",
            topology,
            inputs=list(self._names(inputs, connection)),
            replaces_before=self._began_at if os.environ.get(REBUILD_VARIABLE) else 0.0,
        )
        problem = f". It was not kept: {reply['reason']}" if reply["reason"] else ""
        self._report("built", self._reason + problem)
        return reply

    def _names(self, inputs: Inputs, connection: Connection) -> Iterable[str]:
        folder = Path(self._request["set_up"]["folder"])
        home = connection.logs.parents[2]
        return (portable_name(path, folder) for path in inputs.paths([home]))

    def _ask(self, connection: Connection, command: str, topology: str, **more: object) -> Started:
        request = json.dumps({**self._request, "topology": topology, **more})
        reply: Started = connection.owner.ask("cache", command, request)
        return reply

    def _report(self, outcome: str, reason: str) -> None:
        took_s = time.time() - self._began_at
        text = f"{name_of(self.set_up)}: {outcome} in {took_s:.1f} s, because {reason}."
        add_note(KEPT, text)
        logging.getLogger("hvlab").info("%s", text)

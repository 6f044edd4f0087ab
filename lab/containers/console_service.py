"""The program of the `console` container: form the cluster on the first start, then serve.

`python -m lab.containers.console_service OPTION...` passes its options on to `hvlab console`. The
API's URL is in the environment.
"""

import os
import sys
from collections.abc import Sequence
from typing import NoReturn

from cli.docker_commands import FOLDER_VARIABLE
from cli.errors import CliError
from cli.io.runner import run
from lab.common.errors import LabError
from lab.containers import console_socket
from lab.containers.addressing import STATE
from lab.containers.bootstrap import form_once
from lab.containers.complete_file import TOPOLOGY_VARIABLE
from lab.containers.compose_file import CONSOLE
from lab.containers.guests import keep_running, start_switch
from lab.containers.shared_folder import FOLDER, prepared_lab
from lab.topology.topology import load_topology, parse_topology
from protocol.io import short_log
from protocol.tokens import TOKEN_VARIABLE

PROGRESS = STATE / "formed"


def main(options: Sequence[str]) -> NoReturn:
    short_log.enable()
    PROGRESS.mkdir(exist_ok=True)
    is_supervised = FOLDER_VARIABLE in os.environ  # not in the files of 0.4.0
    try:
        if is_supervised:
            topology = load_topology(run(prepared_lab()).topology_path)
        else:
            topology = parse_topology(os.environ[TOPOLOGY_VARIABLE], TOPOLOGY_VARIABLE)
        start_switch(topology, os.environ)
        run(form_once(os.environ["HVLAB_API"], topology, short_log.log, PROGRESS, FOLDER))
    except (CliError, LabError) as exc:
        sys.exit(f"hvlab: the lab was not set up: {exc}. docker compose up tries again.")
    if is_supervised:
        keep_running((sys.executable, "-m", console_socket.__name__))
    if not os.environ.get(TOKEN_VARIABLE):
        short_log.log(
            f"Every local user can call the API. To require a token, set {TOKEN_VARIABLE} and run "
            "docker compose up again."
        )
    short_log.log(f"Command line: docker compose exec {CONSOLE} hvlab status")
    os.execv(sys.executable, [sys.executable, "-m", "lab", "console", *options])


if __name__ == "__main__":
    main(sys.argv[1:])

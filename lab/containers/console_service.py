"""The program of the `console` container: form the cluster on the first start, then serve.

`python -m lab.containers.console_service OPTION...` passes its options on to `hvlab console`. The
API's URL is in the environment.
"""

import os
import sys
from collections.abc import Sequence
from typing import NoReturn

from cli.io.runner import run
from lab.common.errors import LabError
from lab.containers import console_socket
from lab.containers.bootstrap import RECOVERY_TIMEOUT_S, form_once, publish_not_applied
from lab.containers.compose_file import CONSOLE, FILE_FORMAT, FILE_FORMAT_VARIABLE
from lab.containers.guests import keep_running, start_switch
from lab.containers.saver_service import resume_vms
from lab.deploy.shared_folder import FOLDER, prepared_lab
from lab.net.compose.addressing import STATE
from lab.topology.topology import load_topology
from protocol.io import short_log

PROGRESS = STATE / "formed"
OUTDATED_FILE = (
    "hvlab: cannot start the lab from this Compose file, because it would not save the VMs when "
    "the lab stops, and can open its ports to other machines. Run docker compose down, which keeps "
    "the data. Then write the file again with the command in its first line, and run docker "
    "compose up."
)


def main(options: Sequence[str]) -> NoReturn:
    short_log.enable()
    if os.environ.get(FILE_FORMAT_VARIABLE) != FILE_FORMAT:
        sys.exit(OUTDATED_FILE)
    PROGRESS.mkdir(exist_ok=True)
    try:
        topology = load_topology(run(prepared_lab()).topology_path)
        start_switch(topology, os.environ)
        run(resume_vms(os.environ["HVLAB_API"], RECOVERY_TIMEOUT_S))
        run(form_once(os.environ["HVLAB_API"], topology, short_log.log, PROGRESS, FOLDER))
        publish_not_applied(FOLDER)
    except LabError as exc:
        sys.exit(f"hvlab: the lab was not set up: {exc}. docker compose up tries again.")
    keep_running((sys.executable, "-m", console_socket.__name__))
    short_log.log(f"Command line: docker compose exec {CONSOLE} hvlab status")
    os.execv(sys.executable, [sys.executable, "-m", "lab", "console", *options])


if __name__ == "__main__":
    main(sys.argv[1:])

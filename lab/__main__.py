"""The full `hvlab` program: the commands of `cli`, plus those that need the lab's machine."""

import os
import sys

from cli.io import runner
from lab.commands.forwarding import (
    console_at,
    is_for_named_client,
    needs_default_lab,
    no_api_remedy,
    not_applied_at,
    report_not_applied,
    run_in_console,
)
from lab.commands.labs import find_api, find_folder, find_traffic, lab_names
from lab.commands.program import program as program
from lab.commands.program import program_to_run


def main() -> None:
    args = sys.argv[1:]
    container = console_at(os.environ.get("HVLAB_API", "")) if needs_default_lab(args) else None
    if container and not is_for_named_client(container, args):
        sys.exit(run_in_console(container, args))
    report_not_applied()
    live = runner.LiveRunner(
        find_api,
        find_folder=find_folder,
        lab_names=lab_names,
        find_traffic=find_traffic,
        find_not_applied=not_applied_at,
        no_api_remedy=no_api_remedy,
    )
    runner.main(program_to_run, live)


if __name__ == "__main__":
    main()

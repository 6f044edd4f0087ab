"""Reads what the program of a VM's container image has printed."""

from collections.abc import Mapping
from typing import Any

from hvlab._shared import Site
from hvlab.errors import Refused, is_expected

__tracebackhide__ = is_expected


def require_program(vm: Mapping[str, Any]) -> None:
    if not vm.get("container_image"):
        raise Refused(
            f"{vm['name']} runs no program of its own: create it with container_image=..., or use "
            "lab.ssh in a Linux VM",
            "bad-guest",
        )


def read_output(site: Site, vm: Mapping[str, Any], last_lines: int | None) -> str:
    """`vm` is the API's row. Blocks."""
    require_program(vm)
    if last_lines is not None and last_lines < 1:
        raise ValueError(f"invalid last_lines {last_lines}: expected 1 or more, or None for all")
    observer = site.observer()
    try:
        reply = observer.ask("output", vm["folder"], str(vm["seed"]), str(last_lines or 0))
    finally:
        observer.kill()
    if not reply["has_log"] and vm["guest_contact"] == "Ok":
        raise Refused(
            f"the output of {vm['name']} is not recorded: that needs a lab with a client network, "
            "which this version of hvlab has started"
        )
    return str(reply["text"])

"""The body of every error response."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import Answered
from protocol.api.attempts import Attempt
from protocol.remedies import Action


def _is_none(value: object) -> bool:
    return value is None


class Remedy(Answered):
    actions: list[Action] = Field(description="take them in order, then repeat the request")
    target: str = Field(description="the VM or node; empty for the cluster")
    node: str = Field(description="the node that has the VM; may be empty")
    loses: str = Field(description="the data that is given up; empty if none")


class Problem(Answered):
    code: str
    message: str = Field(description="one sentence with the cause and the remedy")
    windows_code: int | None = Field(
        None, exclude_if=_is_none, description="the Win32 error, if Windows has one"
    )
    hresult: str | None = Field(
        None, exclude_if=_is_none, description="the same as an HRESULT, such as 0x800700AA"
    )
    lab_limit: bool | None = Field(
        None, exclude_if=_is_none, description="true if the cause is a limit that only hvlab has"
    )
    waits_for: str | None = Field(
        None, exclude_if=_is_none, description="the cluster's own work that has not ended in time"
    )
    unknown_name: str | None = Field(
        None, exclude_if=_is_none, description="with `unknown-node`, the name that was given"
    )
    remedies: list[Remedy] | None = Field(
        None, exclude_if=_is_none, description="alternatives; those that lose data come last"
    )


class Error(Answered):
    error: Problem
    record: Annotated[Attempt | None, DERIVED] = Field(
        None, description="the record of a refused migration"
    )

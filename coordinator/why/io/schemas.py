"""Response models of `hvlab why`."""

from pydantic import Field

from coordinator.io.api.models import Answered


class Evidence(Answered):
    text: str
    at: float | None = Field(description="the time of the event, if the evidence is one")
    event: int | None = Field(description="the id of that event")


class Cause(Answered):
    code: str = Field(description="a stable identifier for the kind of cause")
    message: str
    seconds: float | None = Field(
        description="time attributed to this cause; null if the answer is not about a duration"
    )
    share: float | None = Field(
        description="fraction of the total time; the shares of an answer add up to 1"
    )
    evidence: list[Evidence]


class Answer(Answered):
    about: str = Field(
        description="outcome, total, blackout or forecast for an attempt; state, place, "
        "downtime, lease, network or mobility for a VM"
    )
    message: str
    seconds: float | None
    causes: list[Cause] = Field(description="largest first")
    unrecorded: list[str] = Field(description="relevant facts that were not recorded")


class Why(Answered):
    vm: str
    attempt: int | None = Field(description="the requested attempt, or the VM's latest")
    message: str
    answers: list[Answer]

"""What is answered over HTTP to the question why."""

from pydantic import Field

from coordinator.io.api.schemas.base import Answered


class Evidence(Answered):
    text: str
    at: float | None = Field(description="of a line of the event log")
    event: int | None = Field(description="the id of that line")


class Cause(Answered):
    code: str = Field(description="the same for the same kind of cause")
    sentence: str
    seconds: float | None = Field(description="of the time that is explained; null: it is none")
    share: float | None = Field(description="of that time; the shares of an answer add up to 1")
    evidence: list[Evidence]


class Answer(Answered):
    about: str = Field(
        description="outcome, total, blackout or forecast of an attempt; state, place or downtime"
        " of a VM"
    )
    sentence: str
    seconds: float | None
    causes: list[Cause] = Field(description="the weightiest first")
    unrecorded: list[str] = Field(description="what no record tells")


class Why(Answered):
    vm: str
    attempt: int | None = Field(description="the one in question, or the newest of the VM")
    sentence: str
    answers: list[Answer]

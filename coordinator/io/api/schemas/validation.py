"""What operators may send over HTTP to have nodes validated, and what comes back."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.schemas.base import Answered
from coordinator.io.api.schemas.requests import NAME_CHARS_MAX, NODES_MAX, Body, Name

TESTS_MAX = 100
TestNames = Annotated[
    list[Annotated[str, Field(min_length=1, max_length=100)]], Field(max_length=TESTS_MAX)
]


class ValidateBody(Body):
    nodes: Annotated[list[Name], Field(max_length=NODES_MAX)] = Field(
        [], description="a list of the names of nodes; without it all of the cluster are tested"
    )
    include: TestNames = Field(
        [], description="a list of the names of tests and categories; without it all are run"
    )
    ignore: TestNames = Field([], description="a list of the names of tests and categories")
    report: Annotated[str, Field(max_length=NAME_CHARS_MAX)] = Field(
        "", description="what the report is called, up to 64 characters; without it by the time"
    )


class Begun(Answered):
    validation: int


class KnownTest(Answered):
    category: str
    name: str
    description: str


class FoundLine(Answered):
    result: str
    text: str


class FoundTable(Answered):
    title: str
    columns: list[str]
    rows: list[list[str]]


class TestResult(KnownTest):
    result: str = Field(
        description="Success, Warning, Failed, Canceled, Not Applicable or Not Selected"
    )
    begun_at: float | None
    ended_at: float | None
    lines: list[FoundLine]
    tables: list[FoundTable]


class CategoryResult(Answered):
    category: str
    result: str


class ValidationShort(Answered):
    validation: int
    report: str = Field(description="its name")
    state: str = Field(description="Running, Completed or Canceled")
    doing: str = Field(description="what it does at this moment")
    nodes: list[str]
    begun_at: float
    ended_at: float | None
    result: str | None = Field(
        description="ClusterApproved, ClusterConditionallyApproved, ClusterSkippedTestsCompleted or"
        " ClusterNotApproved"
    )
    sentence: str
    categories: list[CategoryResult]
    total: int = Field(description="how many tests were selected")
    tested: int = Field(description="how many of them have a result")


class Validation(ValidationShort):
    tests: list[TestResult]


class Report(Answered):
    report: str = Field(description="its name")
    html: str = Field(description="one page with all that it needs")

"""Request and response models of cluster validation."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.models import NAME_CHARS_MAX, NODES_MAX, Answered, Body, Name

TESTS_MAX = 100
TestNames = Annotated[
    list[Annotated[str, Field(min_length=1, max_length=100)]], Field(max_length=TESTS_MAX)
]


class ValidateBody(Body):
    nodes: Annotated[list[Name], Field(max_length=NODES_MAX)] = Field(
        [], description="a list of node names (default: all nodes of the cluster)"
    )
    include: TestNames = Field(
        [], description="a list of tests and categories to run (default: all)"
    )
    ignore: TestNames = Field([], description="a list of tests and categories to skip")
    report: Annotated[
        str, Field(max_length=NAME_CHARS_MAX, pattern=r"^[^\x00-\x1f\x7f-\x9f]*$")
    ] = Field(
        "", description="a report name of up to 64 characters (default: based on the current time)"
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
    code: str = Field(
        "",
        description="`inconclusive` for a timeout on an overloaded machine, or `not-checked`",
        exclude_if=lambda code: not code,
    )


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
    examined: dict[str, int] = Field(
        default={}, description="the number of facts examined, for each node, disk or other subject"
    )
    lines: list[FoundLine]
    tables: list[FoundTable]


class CategoryResult(Answered):
    category: str
    result: str


class ValidationShort(Answered):
    validation: int
    report: str = Field(description="the name of the report")
    state: str = Field(description="Running, Completed or Canceled")
    doing: str = Field(description="the step in progress")
    nodes: list[str]
    begun_at: float
    ended_at: float | None
    begun_clock_step_s: float = Field(0.0, description="the wall clock's steps until `begun_at`")
    ended_clock_step_s: float = Field(0.0, description="the wall clock's steps until `ended_at`")
    result: str | None = Field(
        description="ClusterApproved, ClusterConditionallyApproved, ClusterSkippedTestsCompleted or"
        " ClusterNotApproved"
    )
    inconclusive: bool = Field(
        default=False, description="no test failed, but some timed out on an overloaded machine"
    )
    message: str
    not_checked: list[str] = Field(
        default=[], description="the tests that lacked evidence on a subject, with the reasons"
    )
    categories: list[CategoryResult]
    total: int = Field(description="number of selected tests")
    tested: int = Field(description="number of selected tests that have a result")


class Validation(ValidationShort):
    tests: list[TestResult]


class Report(Answered):
    report: str = Field(description="the name of the report")
    html: str = Field(description="a self-contained HTML page")


class ClearReservationBody(Body):
    node: Name | None = Field(None, description="the node that clears it (default: any)")


class ReservationCleared(Answered):
    node: str
    disk: str

"""Validation over HTTP: begin one, follow it, read its report."""

from http import HTTPStatus

from coordinator.io.api.core_client import Asker
from coordinator.io.api.route import Call, Reply, Route, error
from coordinator.io.api.schemas import from_status, validation
from coordinator.requests import CancelValidation, ValidateNodes
from coordinator.store.validation_row import RUNNING
from coordinator.validation.catalogue import TESTS
from protocol.names import NodeName

OK, ACCEPTED = HTTPStatus.OK, HTTPStatus.ACCEPTED


class ValidationOperations:
    """Handlers that know the core and no HTTP."""

    def __init__(self, asker: Asker) -> None:
        self._asker = asker

    async def tests(self, call: Call) -> Reply:
        return Reply(
            OK, [_known(test.category.value, test.name, test.description) for test in TESTS]
        )

    async def begin(self, call: Call) -> Reply:
        body: validation.ValidateBody = call.body
        nodes = tuple(map(NodeName, body.nodes))
        wanted = ValidateNodes(nodes, tuple(body.include), tuple(body.ignore), body.report)
        return await self._asker.ask(wanted, ACCEPTED)

    async def all(self, call: Call) -> Reply:
        rows = [_counted(row) for row in reversed(self._asker.picture.validations)]
        return Reply(OK, [{key: row[key] for key in row if key != "tests"} for row in rows])

    async def one(self, call: Call) -> Reply:
        row = self._row(call)
        return row if isinstance(row, Reply) else Reply(OK, _counted(row))

    async def report(self, call: Call) -> Reply:
        row = self._row(call)
        if isinstance(row, Reply):
            return row
        if row["state"] == RUNNING:
            message = f"Validation {row['validation']} is still running: ask for the report later."
            return error(HTTPStatus.CONFLICT, "validation-runs", message)
        from coordinator.validation.report import page  # brings jinja2, which few ever need

        return Reply(OK, {"report": row["report"], "html": page(row)})

    async def cancel(self, call: Call) -> Reply:
        row = self._row(call)
        if isinstance(row, Reply):
            return row
        return await self._asker.ask(CancelValidation(row["validation"]), ACCEPTED)

    def _row(self, call: Call) -> from_status.Data | Reply:
        number = call.names["validation"]
        rows = self._asker.picture.validations
        row = next((row for row in rows if str(row["validation"]) == number), None)
        if row is None:
            message = f"There is no validation {number!r}: name one that is listed."
            return self._asker.missing("unknown-validation", message)
        return row


def _known(category: str, name: str, description: str) -> from_status.Data:
    return {"category": category, "name": name, "description": description}


def _counted(row: from_status.Data) -> from_status.Data:
    tested = [test for test in row["tests"] if test["begun_at"] is not None]
    return {**{k: v for k, v in row.items() if k != "term"}, "tested": len(tested)}


def validation_routes(do: ValidationOperations) -> tuple[Route, ...]:
    absent, refused = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT
    return (
        Route(
            "GET",
            "/validation-tests",
            "validationTests",
            "All tests that there are",
            list[validation.KnownTest],
            do.tests,
        ),
        Route(
            "POST",
            "/validations",
            "validate",
            "Begin to test nodes, in a cluster or before",
            validation.Begun,
            do.begin,
            ACCEPTED,
            body=validation.ValidateBody,
            refusals=(absent, refused),
        ),
        Route(
            "GET",
            "/validations",
            "validations",
            "Validations, the newest first",
            list[validation.ValidationShort],
            do.all,
        ),
        Route(
            "GET",
            "/validations/{validation}",
            "validation",
            "One, with what was found so far",
            validation.Validation,
            do.one,
            refusals=(absent,),
        ),
        Route(
            "GET",
            "/validations/{validation}/report",
            "validationReport",
            "Its report",
            validation.Report,
            do.report,
            refusals=(absent, refused),
        ),
        Route(
            "POST",
            "/validations/{validation}/cancel",
            "cancelValidation",
            "End it early",
            validation.Begun,
            do.cancel,
            ACCEPTED,
            refusals=(absent, refused),
        ),
    )

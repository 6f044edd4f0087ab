"""Routes and handlers that start, follow and cancel validations and return their reports."""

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
            message = (
                f"Validation {row['validation']} is still running: request the report when it ends."
            )
            return error(HTTPStatus.CONFLICT, "validation-runs", message)
        from coordinator.validation.report import page  # lazy: imports jinja2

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
            message = f"There is no validation {number!r}: check the validation number."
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
            "List the validation tests",
            list[validation.KnownTest],
            do.tests,
        ),
        Route(
            "POST",
            "/validations",
            "validate",
            "Start validating nodes, before or after they form a cluster",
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
            "List validations, newest first",
            list[validation.ValidationShort],
            do.all,
        ),
        Route(
            "GET",
            "/validations/{validation}",
            "validation",
            "Get a validation with its results so far",
            validation.Validation,
            do.one,
            refusals=(absent,),
        ),
        Route(
            "GET",
            "/validations/{validation}/report",
            "validationReport",
            "Get a validation's HTML report",
            validation.Report,
            do.report,
            refusals=(absent, refused),
        ),
        Route(
            "POST",
            "/validations/{validation}/cancel",
            "cancelValidation",
            "Cancel a validation",
            validation.Begun,
            do.cancel,
            ACCEPTED,
            refusals=(absent, refused),
        ),
    )

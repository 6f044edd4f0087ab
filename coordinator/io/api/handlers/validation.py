"""Routes and handlers that start, follow and cancel validations and return their reports."""

from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.route import Call, Reply, Route, error
from coordinator.io.api.schemas import from_status, validation
from coordinator.requests import CancelValidation, ValidateNodes
from coordinator.store.validation_row import RUNNING
from coordinator.validation.catalogue import TESTS
from protocol.names import NodeName

OK, ACCEPTED = HTTPStatus.OK, HTTPStatus.ACCEPTED


class ValidationHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    async def tests(self, call: Call) -> Reply:
        return Reply(
            OK, [_test_data(test.category.value, test.name, test.description) for test in TESTS]
        )

    async def start(self, call: Call) -> Reply:
        body: validation.ValidateBody = call.body
        nodes = tuple(map(NodeName, body.nodes))
        request = ValidateNodes(nodes, tuple(body.include), tuple(body.ignore), body.report)
        return await self._core.ask(request, ACCEPTED)

    async def validations(self, call: Call) -> Reply:
        rows = [_with_tested_count(row) for row in reversed(self._core.snapshot.validations)]
        return Reply(OK, [{key: row[key] for key in row if key != "tests"} for row in rows])

    async def get(self, call: Call) -> Reply:
        row = self._find_row(call)
        return row if isinstance(row, Reply) else Reply(OK, _with_tested_count(row))

    async def report(self, call: Call) -> Reply:
        row = self._find_row(call)
        if isinstance(row, Reply):
            return row
        if row["state"] == RUNNING:
            message = (
                f"Validation {row['validation']} is still running: request the report when it ends."
            )
            return error(HTTPStatus.CONFLICT, "validation-runs", message)
        from coordinator.validation.report import render_report  # lazy: imports jinja2

        return Reply(OK, {"report": row["report"], "html": render_report(row)})

    async def cancel(self, call: Call) -> Reply:
        row = self._find_row(call)
        if isinstance(row, Reply):
            return row
        return await self._core.ask(CancelValidation(row["validation"]), ACCEPTED)

    def _find_row(self, call: Call) -> from_status.Data | Reply:
        number = call.path_params["validation"]
        rows = self._core.snapshot.validations
        row = next((row for row in rows if str(row["validation"]) == number), None)
        if row is None:
            message = f"There is no validation {number!r}: check the validation number."
            return self._core.not_found("unknown-validation", message)
        return row


def _test_data(category: str, name: str, description: str) -> from_status.Data:
    return {"category": category, "name": name, "description": description}


def _with_tested_count(row: from_status.Data) -> from_status.Data:
    tested = [test for test in row["tests"] if test["begun_at"] is not None]
    return {**{k: v for k, v in row.items() if k != "term"}, "tested": len(tested)}


def validation_routes(handlers: ValidationHandlers) -> tuple[Route, ...]:
    not_found, conflict = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT
    return (
        Route(
            "GET",
            "/validation-tests",
            "validationTests",
            "List the validation tests",
            list[validation.KnownTest],
            handlers.tests,
        ),
        Route(
            "POST",
            "/validations",
            "validate",
            "Start validating nodes, before or after they form a cluster",
            validation.Begun,
            handlers.start,
            ACCEPTED,
            body=validation.ValidateBody,
            error_statuses=(not_found, conflict),
        ),
        Route(
            "GET",
            "/validations",
            "validations",
            "List validations, newest first",
            list[validation.ValidationShort],
            handlers.validations,
        ),
        Route(
            "GET",
            "/validations/{validation}",
            "validation",
            "Get a validation with its results so far",
            validation.Validation,
            handlers.get,
            error_statuses=(not_found,),
        ),
        Route(
            "GET",
            "/validations/{validation}/report",
            "validationReport",
            "Get a validation's HTML report",
            validation.Report,
            handlers.report,
            error_statuses=(not_found, conflict),
        ),
        Route(
            "POST",
            "/validations/{validation}/cancel",
            "cancelValidation",
            "Cancel a validation",
            validation.Begun,
            handlers.cancel,
            ACCEPTED,
            error_statuses=(not_found, conflict),
        ),
    )

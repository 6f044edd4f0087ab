"""Routes and handlers that start, follow and cancel validations and return their reports."""

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.route import ACCEPTED, CONFLICT, NOT_FOUND, OK, Call, Reply, error, route
from coordinator.status.io import from_status
from coordinator.store.validation_row import RUNNING
from coordinator.validation.catalogue import TESTS
from coordinator.validation.io.schemas import (
    Begun,
    ClearReservationBody,
    KnownTest,
    Report,
    ReservationCleared,
    ValidateBody,
    Validation,
    ValidationShort,
)
from coordinator.validation.reservations import ClearReservation
from coordinator.validation.runner import CancelValidation, ValidateNodes
from protocol.error_codes import ErrorCode
from protocol.names import NodeName


class ValidationHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/validation-tests", list[KnownTest])
    async def validation_tests(self, call: Call) -> Reply:
        """List the validation tests."""
        return Reply(
            OK, [_test_data(test.category.value, test.name, test.description) for test in TESTS]
        )

    @route("POST", "/validations", Begun, ACCEPTED, body=ValidateBody)
    async def validate(self, call: Call) -> Reply:
        """Start validating nodes, before or after they form a cluster."""
        body: ValidateBody = call.body
        nodes = tuple(map(NodeName, body.nodes))
        request = ValidateNodes(nodes, tuple(body.include), tuple(body.ignore), body.report)
        return await self._core.ask(request, ACCEPTED)

    @route("GET", "/validations", list[ValidationShort])
    async def validations(self, call: Call) -> Reply:
        """List validations, newest first."""
        rows = [_with_tested_count(row) for row in reversed(self._core.snapshot.validations)]
        return Reply(OK, [{key: row[key] for key in row if key != "tests"} for row in rows])

    @route("GET", "/validations/{validation}", Validation)
    async def validation(self, call: Call) -> Reply:
        """Get a validation with its results so far."""
        row = self._find_row(call)
        return row if isinstance(row, Reply) else Reply(OK, _with_tested_count(row))

    @route("GET", "/validations/{validation}/report", Report, errors=(NOT_FOUND, CONFLICT))
    async def validation_report(self, call: Call) -> Reply:
        """Get a validation's HTML report."""
        row = self._find_row(call)
        if isinstance(row, Reply):
            return row
        if row["state"] == RUNNING:
            message = (
                f"Validation {row['validation']} is still running: request the report when it ends."
            )
            return error(ErrorCode.VALIDATION_RUNS, message)
        from coordinator.validation.report import render_report  # lazy: imports jinja2

        return Reply(OK, {"report": row["report"], "html": render_report(row)})

    @route("POST", "/validations/{validation}/cancel", Begun, ACCEPTED)
    async def cancel_validation(self, call: Call) -> Reply:
        """Cancel a validation."""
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
            return self._core.not_found(ErrorCode.UNKNOWN_VALIDATION, message)
        return row

    @route(
        "POST",
        "/disks/{disk}/clear-reservation",
        ReservationCleared,
        body=ClearReservationBody,
    )
    async def clear_reservation(self, call: Call) -> Reply:
        """Remove the reservation and all keys from a disk that is in no cluster."""
        node = None if call.body.node is None else NodeName(call.body.node)
        return await self._core.ask(ClearReservation(call.path_params["disk"], node), OK)


def _test_data(category: str, name: str, description: str) -> from_status.Data:
    return {"category": category, "name": name, "description": description}


def _with_tested_count(row: from_status.Data) -> from_status.Data:
    tested = [test for test in row["tests"] if test["begun_at"] is not None]
    return {**{k: v for k, v in row.items() if k != "term"}, "tested": len(tested)}

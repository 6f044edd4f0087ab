"""Routes and handlers that predict migrations and drains."""

from http import HTTPStatus

from coordinator.io.api.core_client import Asker
from coordinator.io.api.handlers.migration_options import choices
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import forecast
from coordinator.io.api.schemas.forecast import EstimateBody
from coordinator.requests import EstimateDrain, EstimateVm
from protocol.names import NodeName, VmName


class ForecastOperations:
    def __init__(self, asker: Asker) -> None:
        self._asker = asker

    async def vm(self, call: Call) -> Reply:
        body: EstimateBody = call.body
        target = None if body.to is None else NodeName(body.to)
        travel = tuple(choices(body))
        asked = EstimateVm(VmName(call.names["vm"]), target, body.policy or "", travel, body.window)
        return await self._asker.ask(asked, HTTPStatus.OK)

    async def drain(self, call: Call) -> Reply:
        return await self._asker.ask(EstimateDrain(NodeName(call.names["node"])), HTTPStatus.OK)


def forecast_routes(do: ForecastOperations) -> tuple[Route, ...]:
    refusals = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)
    return (
        Route(
            "POST",
            "/vms/{vm}/estimate",
            "estimateVm",
            "Predict the migration of a running VM",
            forecast.Estimate,
            do.vm,
            body=EstimateBody,
            refusals=refusals,
        ),
        Route(
            "POST",
            "/nodes/{node}/estimate",
            "estimateDrain",
            "Predict the drain of a node",
            forecast.DrainEstimate,
            do.drain,
            refusals=refusals,
        ),
    )

"""Routes and handlers that predict migrations and drains."""

from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.handlers.migration_options import option_overrides
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import forecast
from coordinator.io.api.schemas.forecast import EstimateBody
from coordinator.requests import EstimateDrain, EstimateVm
from protocol.names import NodeName, VmName


class ForecastHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    async def vm(self, call: Call) -> Reply:
        body: EstimateBody = call.body
        target = None if body.to is None else NodeName(body.to)
        options = tuple(option_overrides(body))
        request = EstimateVm(
            VmName(call.path_params["vm"]), target, body.policy or "", options, body.window
        )
        return await self._core.ask(request, HTTPStatus.OK)

    async def drain(self, call: Call) -> Reply:
        return await self._core.ask(
            EstimateDrain(NodeName(call.path_params["node"])), HTTPStatus.OK
        )


def forecast_routes(handlers: ForecastHandlers) -> tuple[Route, ...]:
    errors = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)
    return (
        Route(
            "POST",
            "/vms/{vm}/estimate",
            "estimateVm",
            "Predict the migration of a running VM",
            forecast.Estimate,
            handlers.vm,
            body=EstimateBody,
            error_statuses=errors,
        ),
        Route(
            "POST",
            "/nodes/{node}/estimate",
            "estimateDrain",
            "Predict the drain of a node",
            forecast.DrainEstimate,
            handlers.drain,
            error_statuses=errors,
        ),
    )

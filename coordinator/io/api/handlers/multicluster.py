"""All clusters of one coordinator: which there are, and one more beside them."""

from collections.abc import Sequence
from http import HTTPStatus
from typing import Protocol

from coordinator.io.api.handlers.cluster import ClusterOperations
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.io.api.schemas.responses import Cluster
from coordinator.status.snapshot import Picture


class House(Protocol):
    """Where clusters are led side by side."""

    def pictures(self) -> Sequence[Picture]:
        """Of each cluster, and of each place where one could be."""

    async def form(self, call: Call) -> Reply:
        """Form a cluster where there is none yet."""


class ClustersOperations:
    """Handlers that know no core and no HTTP."""

    def __init__(self, own: ClusterOperations, house: House | None) -> None:
        """Without a `house` there is room for `own` alone."""
        self._own = own
        self._house = house

    async def all(self, call: Call) -> Reply:
        pictures = (self._own.picture,) if self._house is None else self._house.pictures()
        found = [from_status.cluster(picture) for picture in pictures]
        return Reply(HTTPStatus.OK, [one for one in found if one is not None])

    async def form(self, call: Call) -> Reply:
        if self._house is None:
            return await self._own.form(call)
        return await self._house.form(call)


def clusters_routes(do: ClustersOperations) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/clusters",
            "clusters",
            "All clusters of this coordinator",
            list[Cluster],
            do.all,
        ),
        Route(
            "POST",
            "/clusters",
            "addCluster",
            "Form a cluster beside those that there are",
            responses.Status,
            do.form,
            HTTPStatus.CREATED,
            body=requests.FormBody,
            refusals=(HTTPStatus.CONFLICT,),
        ),
    )

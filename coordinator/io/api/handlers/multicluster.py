"""Routes and handlers that list a coordinator's clusters and add another."""

from collections.abc import Sequence
from http import HTTPStatus
from typing import Protocol

from coordinator.io.api.handlers.cluster import ClusterOperations
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.io.api.schemas.responses import Cluster
from coordinator.status.snapshot import Picture


class House(Protocol):
    """The manager of a coordinator's cluster slots."""

    def pictures(self) -> Sequence[Picture]:
        """Return a status snapshot of each slot, including empty ones."""

    async def form(self, call: Call) -> Reply:
        """Form a cluster in an empty slot."""


class ClustersOperations:
    def __init__(self, own: ClusterOperations, house: House | None) -> None:
        """Without `slots`, the coordinator serves only the cluster of `own`."""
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
            "List this coordinator's clusters",
            list[Cluster],
            do.all,
        ),
        Route(
            "POST",
            "/clusters",
            "addCluster",
            "Form an additional cluster",
            responses.Status,
            do.form,
            HTTPStatus.CREATED,
            body=requests.FormBody,
            refusals=(HTTPStatus.CONFLICT,),
        ),
    )

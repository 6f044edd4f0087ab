"""Operations: the plans that carry out operator requests, registered by request type."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar, get_args

from coordinator.events import RequestId
from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, RequestPlan, WriteSet

Body = TypeVar("Body")

PLANS: dict[type, Callable[[RequestId, Any], Plan]] = {}
"""The plan class of each request type, among the modules that have been imported."""


@dataclass(frozen=True)
class Operation(RequestPlan, Generic[Body]):
    """The plan for a request. Deriving from `Operation[X]` registers a plan for requests `X`."""

    request: RequestId
    body: Body

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        (body,) = get_args(vars(cls)["__orig_bases__"][0])
        if isinstance(body, TypeVar):
            return  # a base class for several operations
        for request_type in get_args(body) or (body,):
            if PLANS.setdefault(request_type, cls) is not cls:
                raise TypeError(f"{request_type.__name__} already has a plan")

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        raise NotImplementedError

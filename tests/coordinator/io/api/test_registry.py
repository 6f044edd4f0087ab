"""The route table."""

from tests.support.coordinator.api_registry import all_routes


def test_no_route_is_listed_twice() -> None:
    table = [(route.method, route.path) for route in all_routes()]

    assert len(set(table)) == len(table)

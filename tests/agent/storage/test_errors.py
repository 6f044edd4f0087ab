import pytest

from agent.storage.errors import FileInUse, MediumError, VolumeError, error_from_code


def test_error_code_from_owner_maps_to_same_exception_type() -> None:
    for kind in (FileInUse, MediumError):
        error = error_from_code(kind.__name__, "sql01 has it open")
        assert type(error) is kind
        assert error.message == "sql01 has it open"


@pytest.mark.parametrize(
    "code", ["", "closed", "Conflict", "PathLost", "ClusterError", "ClassVar", "__name__", "told"]
)
def test_unknown_error_code_maps_to_generic_volume_error(code: str) -> None:
    """The code comes from the network, so it must not imply a bug or a lost disk."""
    assert type(error_from_code(code, "no")) is VolumeError

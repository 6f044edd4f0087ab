"""Unix sockets whose path exceeds the length limit of a socket address."""

import socket
from pathlib import Path

import pytest

from protocol.io.unix_path import short_path


def test_short_path_binds_and_connects_beyond_address_length_limit(tmp_path: Path) -> None:
    folder = tmp_path / ("deep" * 40)
    folder.mkdir()
    path = folder / "admin.sock"

    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as client:
        with pytest.raises(OSError, match="too long"):
            listener.bind(str(path))
        with short_path(path) as place:
            listener.bind(place)
        listener.listen()
        with short_path(path) as place:
            client.connect(place)
        assert path.is_socket()

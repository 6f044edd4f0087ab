"""A page stream over TLS. It behaves like the plain one, at the cost of one more copy."""

import ctypes
import mmap
import os
import select
import socket

from agent.migration.stream.io.connection import Stream, Vectors
from agent.migration.stream.io.tls_socket import EncryptedSocket

_memory_at = ctypes.pythonapi.PyMemoryView_FromMemory
_memory_at.argtypes = (ctypes.c_void_p, ctypes.c_ssize_t, ctypes.c_int)
_memory_at.restype = ctypes.py_object
_WRITABLE = 0x200


class EncryptedStream(Stream):
    """A `Stream` that encrypts pages directly from memory, since it cannot use `sendfile`."""

    def __init__(self, sock: EncryptedSocket, progress_timeout_s: float) -> None:
        super().__init__(sock, progress_timeout_s)
        self._encrypted = sock
        self._file: mmap.mmap | None = None

    def send_vectors(self, vectors: Vectors) -> None:
        with self._translate_errors():
            self._encrypted.sendall_buffers(map(_view_iovec, vectors.tolist()))

    def send_file(self, fd: int, offset: int, count: int) -> None:
        if self._file is None:  # a stream only ever sends from one file
            self._file = mmap.mmap(fd, os.fstat(fd).st_size, prot=mmap.PROT_READ)
        with memoryview(self._file) as whole, whole[offset : offset + count] as part:
            self.send(part)

    def wait_readable(self) -> None:
        with self._translate_errors():
            poll = select.poll()
            poll.register(self._sock, select.POLLIN)
            self._encrypted.wait_for_plaintext(poll.poll)

    def receive_vectors(self, vectors: Vectors) -> None:
        for vector in vectors.tolist():
            self.receive_into(_view_iovec(vector))

    def close(self) -> None:
        super().close()
        if self._file is not None:
            self._file.close()


def create_stream(sock: socket.socket, progress_timeout_s: float) -> Stream:
    """Return a plain or an encrypted stream, depending on the socket."""
    if isinstance(sock, EncryptedSocket):
        return EncryptedStream(sock, progress_timeout_s)
    return Stream(sock, progress_timeout_s)


def _view_iovec(vector: tuple[int, int]) -> memoryview:
    """Return a view of an iovec's memory, which must stay mapped while the view is used."""
    base, count = vector
    piece: memoryview = _memory_at(base, count, _WRITABLE)
    return piece

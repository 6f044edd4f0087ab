"""Contract tests for database copy stores. `copies` returns a new handle to the same store."""

from collections.abc import Callable

import pytest

from agent.witness.db_copy_record import CopyStore, CopyVersion, DatabaseCopy
from protocol.chunks import CONTENT_BYTES_MAX
from protocol.names import ClusterId, Term

Ways = Callable[[], CopyStore]


def copy_of(term: int, revision: int, content: bytes = b"rows") -> DatabaseCopy:
    return DatabaseCopy(CopyVersion(ClusterId("c"), Term(term), revision), content)


class CopyPortContract:
    """The newest copy is kept, whatever the order of writes."""

    def test_new_store_has_no_copy(self, copies: Ways) -> None:
        assert copies().newest() is None

    @pytest.mark.parametrize("size", [0, 1, CONTENT_BYTES_MAX])
    def test_stored_copy_is_read_through_other_handle(self, copies: Ways, size: int) -> None:
        copies().keep(copy_of(2, 3, b"x" * size))

        assert copies().newest() == copy_of(2, 3, b"x" * size)

    @pytest.mark.parametrize(("term", "revision"), [(5, 8), (6, 1), (2**53, 2**63 - 1)])
    def test_newer_copy_replaces_stored_one(self, copies: Ways, term: int, revision: int) -> None:
        copies().keep(copy_of(5, 7))
        copies().keep(copy_of(term, revision))

        assert copies().newest() == copy_of(term, revision)

    @pytest.mark.parametrize(("term", "revision"), [(5, 6), (4, 99), (5, 7)])
    def test_stale_copy_does_not_replace_stored_one(
        self, copies: Ways, term: int, revision: int
    ) -> None:
        copies().keep(copy_of(5, 7))
        copies().keep(copy_of(term, revision, b"late"))

        assert copies().newest() == copy_of(5, 7)

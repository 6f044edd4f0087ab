"""A kernel or an initramfs must be a readable, regular file."""

import os

import pytest

from protocol.errors import Refused
from protocol.io.boot_files import check_boot_files


@pytest.mark.parametrize(
    ("make", "cause"),
    [(os.mkdir, "not a regular file"), (os.mkfifo, "not a regular file"), (str, "No such file")],
)
def test_unusable_initrd_is_refused_with_its_path_and_the_cause(tmp_path, make, cause):
    (tmp_path / "kernel").write_bytes(b"k")
    make(tmp_path / "initrd")

    with pytest.raises(Refused, match=f"initrd '{tmp_path}/initrd'.*{cause}"):
        check_boot_files(str(tmp_path / "kernel"), str(tmp_path / "initrd"))

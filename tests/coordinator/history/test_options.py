"""The coordinator's options for compaction and log rotation."""

import pytest

from coordinator.__main__ import build_parser, parse_settings
from tests.support.cluster_secret import secret_in_environment  # noqa: F401 - a fixture

REQUIRED = ("--state-dir", "state", "--listen", "127.0.0.1:0", "--api", "127.0.0.1:0")


def settings(*options):
    return parse_settings(build_parser().parse_args([*REQUIRED, *options]))


def test_zero_turns_compaction_and_rotation_off(tmp_path):
    off = settings("--etcd-compaction-s", "0", "--rotate-logs", str(tmp_path), "--log-size", "0")
    on = settings(
        "--etcd-compaction-s", "300", "--rotate-logs", str(tmp_path), "--log-size", "2 MiB"
    )

    assert (off.etcd_compaction_s, off.log_rotation) == (0, None)
    assert (on.etcd_compaction_s, on.log_rotation.size_bytes) == (300, 2 << 20)
    assert settings().log_rotation is None


def test_a_given_etcd_is_not_compacted_by_default():
    assert settings("--store", "etcd", "--etcd", "http://127.0.0.1:1").etcd_compaction_s == 0


def test_log_size_comes_from_the_environment(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_LOG_SIZE", "100MiB")

    assert settings("--rotate-logs", str(tmp_path)).log_rotation.size_bytes == 100 << 20


@pytest.mark.parametrize(
    ("option", "value"),
    [
        ("--etcd-compaction-s", "-1"),
        ("--etcd-compaction-s", "nan"),
        ("--log-size", "large"),
        ("--rotate-logs", "no-such-folder"),
    ],
)
def test_invalid_value_is_named_with_its_option(tmp_path, option, value):
    with pytest.raises(ValueError, match=f"{option}.*{value}"):
        settings("--rotate-logs", str(tmp_path), option, value)

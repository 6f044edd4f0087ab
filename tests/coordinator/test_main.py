"""Command-line options. An invalid one gives a one-line error before anything starts."""

from pathlib import Path

import pytest

from coordinator.__main__ import build_parser, main, parse_settings
from coordinator.config import Network
from protocol.names import NetworkName
from tests.support.cluster_secret import secret_in_environment  # noqa: F401 - a fixture

NETWORK = 'csv={"subnet": "10.0.3.0/24", "role": 1, "metric": 900}'
FLAGGED = '{"subnet": "10.0.0.0/8", "role": 3, "metric": 1, "gateway": true, "auto_metric": true}'
RIGHT = ["--listen", "127.0.0.1:0", "--api", "127.0.0.1:0", "--network", NETWORK]


def test_options_become_settings(tmp_path: Path) -> None:
    words = ["--state-dir", str(tmp_path), *RIGHT, "--listen", "[::1]:3343", "--delay-s", "0.25"]

    chosen = parse_settings(build_parser().parse_args(words))

    assert chosen.listen == (("127.0.0.1", 0), ("::1", 3343))
    assert chosen.networks == (Network(NetworkName("csv"), "10.0.3.0/24", 1, 900),)
    assert (chosen.timing.delay_s, chosen.timing.threshold) == (0.25, 5)


def test_a_network_may_have_a_gateway_and_an_automatic_metric(tmp_path: Path) -> None:
    words = ["--state-dir", str(tmp_path), *RIGHT, "--network", f"lan={FLAGGED}"]

    chosen = parse_settings(build_parser().parse_args(words))

    lan = Network(NetworkName("lan"), "10.0.0.0/8", 3, 1, gateway=True, auto_metric=True)
    assert chosen.networks[-1] == lan


@pytest.mark.parametrize(
    ("args", "wrong"),
    [
        (["--listen", "0.0.0.0:3343"], "wildcard address"),
        (["--listen", "[::]:3343"], "wildcard address"),
        (["--api", "[::ffff:0.0.0.0]:3343"], "wildcard address"),
        (["--listen", "127.0.0.1"], "invalid IP address in '127.0.0.1'"),
        (["--listen", "127.0.0.1:99999"], "invalid port"),
        (["--api", "example.net:80"], "invalid IP address"),
        (["--network", "csv"], "invalid network"),
        (["--network", 'lan={"subnet": "10.0.0.1/8", "role": 1, "metric": 1}'], "invalid network"),
        (["--network", 'lan={"subnet": "10.0.0.0/8", "role": 2, "metric": 1}'], "invalid network"),
        (["--network", 'lan={"subnet": "10.0.0.0/8", "role": 1}'], "invalid network"),
        (["--network", f"lan={FLAGGED.replace('true', '1')}"], "invalid network"),
        (["--network", NETWORK], "twice"),
        (["--delay-s", "nan"], "--delay-s nan"),
        (["--delay-s", "0"], "--delay-s 0.0"),
        (["--threshold", "0"], "--threshold 0"),
        (["--ready-fd", "999"], "not an open file descriptor"),
        (["--store", "etcd"], "--store etcd requires --etcd URL"),
        (["--etcd", "http://127.0.0.1:1"], "--store sqlite does not use --etcd URL"),
        (["--store", "etcd", "--etcd", "127.0.0.1:1"], "invalid etcd endpoint"),
        (["--store", "etcd", "--etcd", "http://a:1", "--cluster-prefix", "/"], "invalid prefix"),
        (["--store", "consul"], "invalid choice"),
        (["--tresh", "1"], "unrecognized"),
    ],
)
def test_invalid_option_prints_one_line_and_exits_2(
    args: list[str], wrong: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    state = tmp_path / "state"

    with pytest.raises(SystemExit) as ended:
        main(["--state-dir", str(state), *RIGHT, *args])

    stderr = capsys.readouterr().err
    assert ended.value.code == 2
    assert stderr.startswith("coordinator: ")
    assert wrong in stderr
    assert stderr.count("\n") == 1
    assert not state.exists()


def test_coordinator_does_not_start_without_a_cluster_secret(tmp_path, monkeypatch, capsys):
    monkeypatch.delenv("HVLAB_SECRET_FILE")

    with pytest.raises(SystemExit) as ended:
        main(["--state-dir", str(tmp_path / "state"), *RIGHT])

    assert ended.value.code == 2
    assert "hvlab secret create" in capsys.readouterr().err
    assert not (tmp_path / "state").exists()


def test_missing_token_files_are_created_once_and_a_given_token_comes_first(tmp_path, monkeypatch):
    full = tmp_path / "full"
    read_only = tmp_path / "read-only"
    monkeypatch.setenv("HVLAB_TOKEN_FILE", str(full))
    monkeypatch.setenv("HVLAB_TOKEN", "")
    words = ["--state-dir", "state", *RIGHT, "--create-secret"]
    words += ["--read-only-token-file", str(read_only)]

    def tokens():
        return parse_settings(build_parser().parse_args(words)).tokens

    first = tokens()

    assert first.full == full.read_text().strip()
    assert first.read_only == read_only.read_text().strip()
    assert full.stat().st_mode & 0o777 == 0o600
    assert tokens() == first
    monkeypatch.setenv("HVLAB_TOKEN", "chosen")
    assert tokens().full == "chosen"

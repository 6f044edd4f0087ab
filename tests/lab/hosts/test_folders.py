"""`hvlab hosts init`, and the refusals of `hvlab hosts start`."""

import json
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_OK, EXIT_USAGE
from coordinator.__main__ import build_parser, parse_settings
from coordinator.store.interface import Row
from coordinator.store.io.sqlite_backup import read_backup, write_backup
from lab.hosts.manifest import read_manifest
from tests.live.cli import Cli
from tests.support.tls_files import PrivateCa, private_file

TOPOLOGY = """\
name: campus
networks: {lan: {subnet: 192.0.2.0/24}}
nodes: {node1: {}}
store: etcd
san: {luns: [{name: data1, size: 1GiB}]}
hosts:
  alpha: {addresses: [192.0.2.11], runs: [node1]}
  beta: {addresses: [192.0.2.12], runs: [coordinator]}
  gamma: {addresses: [192.0.2.13], runs: [san]}
"""
ETCD = ("--etcd", "https://192.0.2.5:2379")


def init(folder, *options, topology=TOPOLOGY):
    cli = Cli(folder, topology)
    code, _, error = cli.call("hosts", "init", str(cli.topology), str(folder / "my site"), *options)
    return code, error


def contents(folder):
    files = [path for path in (folder / "my site").rglob("*") if path.is_file()]
    return {str(path.relative_to(folder / "my site")): path.read_bytes() for path in files}


def test_each_host_gets_only_the_secrets_that_it_needs(tmp_path):
    assert init(tmp_path, *ETCD) == (EXIT_OK, "")

    assert {name for name in contents(tmp_path) if not name.startswith("admin/")} == {
        *(f"{host}/host.json" for host in ("alpha", "beta", "gamma")),
        *("alpha/cluster-secret", "alpha/chap.json", "gamma/chap.json"),
        *("alpha/ca.pem", "alpha/node-token"),
        *("beta/cluster-secret", "beta/api-token", "beta/api-token-read-only"),
        *("beta/ca.pem", "beta/cert.pem", "beta/key.pem"),
    }
    modes = {stat.S_IMODE(path.stat().st_mode) for path in (tmp_path / "my site").rglob("*")}
    assert modes == {0o600, 0o700}


def test_a_second_run_changes_only_the_certificates(tmp_path):
    init(tmp_path, *ETCD)
    private_file(tmp_path / "my site/alpha/notes", b"mine")
    before = contents(tmp_path)

    assert init(tmp_path, *ETCD)[0] == EXIT_OK

    after = contents(tmp_path)
    changed = {name for name in before if before[name] != after[name]}
    assert changed == {"beta/cert.pem", "beta/key.pem"}


def test_the_coordinator_accepts_a_moved_folder_for_an_existing_etcd(tmp_path):
    ca = PrivateCa(tmp_path, "etcd")
    cert, key = ca.issue("client")
    options = {"ca": ca.file, "cert": cert, "key": key, "user": "-me"}
    options["password-file"] = private_file(tmp_path / "password", b"secret\n")
    init(tmp_path, *ETCD, *(f"--etcd-{name}={value}" for name, value in options.items()))
    folder = (tmp_path / "my site/beta").rename(tmp_path / "moved")

    (program,) = read_manifest(folder).programs
    settings = parse_settings(build_parser().parse_args(program.options_in(folder)))

    assert settings.etcd == (ETCD[1],)
    assert settings.etcd_credentials.user == "-me"
    assert settings.etcd_credentials.read_password() == "secret"
    assert settings.state_dir == folder / "state/coordinator"
    assert settings.api_tls is not None
    assert settings.etcd_compaction_s == 0


def test_a_manifest_of_version_1_is_read():
    (program,) = read_manifest(Path(__file__).parent / "version1").programs

    assert (program.name, program.kind, program.listens) == ("san", "san", ("192.0.2.13:3260",))
    assert program.options_in(Path("/srv/gamma"))[-1] == "/srv/gamma/chap.json"


@pytest.mark.parametrize(
    ("topology", "options", "code", "named"),
    [
        (TOPOLOGY.partition("hosts:")[0], ETCD, EXIT_FAILED, "has no hosts"),
        (TOPOLOGY, (), EXIT_FAILED, "no host runs etcd"),
        (TOPOLOGY.replace("etcd", "sqlite"), ETCD, EXIT_FAILED, "store: etcd"),
        (TOPOLOGY + "quorum: {witness: {share: w}}", ETCD, EXIT_FAILED, "hosts do not share"),
        (TOPOLOGY, ("--etcd", "192.0.2.5"), EXIT_USAGE, "invalid etcd endpoint"),
        (TOPOLOGY, (*ETCD, "--etcd-user", "me"), EXIT_USAGE, "--etcd-password-file"),
        (TOPOLOGY, (*ETCD, "--etcd-ca", "missing.pem"), EXIT_USAGE, "missing.pem"),
    ],
    ids=range(7),
)
def test_a_refused_init_writes_nothing(tmp_path, topology, options, code, named):
    exit_code, error = init(tmp_path, *options, topology=topology)

    assert exit_code == code, error
    assert named in error
    assert not (tmp_path / "my site").exists()


def test_init_does_not_modify_a_foreign_folder(tmp_path):
    init(tmp_path, *ETCD)
    before = contents(tmp_path)

    assert "'campus'" in init(tmp_path, *ETCD, topology=TOPOLOGY.replace("campus", "other"))[1]
    assert contents(tmp_path) == before
    (tmp_path / "my site/admin").rename(tmp_path / "elsewhere")
    assert "not empty" in init(tmp_path, *ETCD)[1]


@pytest.mark.parametrize(
    ("content", "named"),
    [(None, "cannot read"), ("[", "damaged"), ("[]", "damaged"), ({"version": 2}, "version 2")],
)
def test_start_reports_an_invalid_manifest(tmp_path, content, named):
    if content is not None:
        text = content if isinstance(content, str) else json.dumps(content)
        (tmp_path / "host.json").write_text(text)

    code, _, error = Cli(tmp_path, "").call("hosts", "start", str(tmp_path))

    assert code == EXIT_FAILED, error
    assert named in error


@pytest.mark.parametrize(
    "command",
    [
        "logs",
        "fault kill node1",
        "fault list",
        "client web01",
        "vm ssh web01",
        "network probe",
        "cluster backup cluster.bak",
        "power off node1",
        "record run.jsonl",
        "token",
    ],
)
def test_a_command_that_needs_a_lab_says_that_the_cluster_is_none(tmp_path, command):
    cli = Cli(tmp_path, TOPOLOGY)
    cli.env["HVLAB_API"] = "https://127.0.0.1:1"

    code, _, error = cli.call(*command.split())

    assert code == EXIT_NO_API
    assert "cannot work on the cluster in HVLAB_API" in error


def test_a_sqlite_database_is_restored_to_an_empty_host_and_backed_up_again(tmp_path):
    topology = TOPOLOGY.replace("store: etcd\n", "")
    init(tmp_path, topology=topology)
    cli = Cli(tmp_path, topology)
    beta = str(tmp_path / "my site/beta")
    manifest = replace(read_manifest(Path(beta)), api=())  # or the restore would probe that address
    Path(beta, "host.json").write_text(manifest.to_json())
    rows = [Row("cluster", {"id": "1", "name": "campus"}, 1)]
    write_backup(rows, tmp_path / "first.bak")

    assert "use another backup" in cli.call("hosts", "restore", beta, f"{beta}/ca.pem")[2]
    assert cli.data("hosts", "restore", beta, str(tmp_path / "first.bak"))["cluster"] == "campus"
    cli.data("hosts", "backup", beta, str(tmp_path / "second.bak"))

    assert read_backup(tmp_path / "second.bak")[1] == rows

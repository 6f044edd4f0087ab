"""Two coordinators with TLS on a real etcd that demands client certificates and a password."""

import asyncio
import contextlib
import json
import socket
import subprocess
import sys
from dataclasses import replace

import pytest
import uvloop
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_OK, CliError
from cli.io.client import Client
from console.server.feed import Feed
from coordinator.io.credentials import etcd_credentials
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_gateway import AccessDenied, Credentials, Gateway, to_base64
from hvlab import Lab
from hvlab.errors import Refused, Unreachable
from hvlab.io.api import Api
from lab.common.polling import until
from lab.deploy import etcd
from protocol.errors import StoreError
from protocol.io.packages import child_environment
from protocol.io.tls import client_context
from tests.conftest import open_descriptors
from tests.live.cli import Cli
from tests.support.needs import needs_program
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.support.tls_files import HOST, PrivateCa, private_file

pytestmark = needs_program("etcd", "etcd-server")

WITHIN_S = 60.0
PASSWORD = 'pä ss"word'


class Site:
    def __init__(self, folder, stack):
        self.folder, self._stack = folder, stack
        self.ca, self.other_ca = PrivateCa(folder, "ours"), PrivateCa(folder, "other")
        self.cert, self.key = self.ca.issue("host")
        self.password = private_file(folder / "password", f"{PASSWORD}\r\n".encode("utf-8-sig"))
        (member,) = etcd.allocate_members(1, HOST)
        self.etcd_url = f"https://{member.client}"
        plain = etcd.argv(member, [member], folder / "etcd", "test")
        self.spawn(
            "etcd",
            *(self.etcd_url if word == member.url else word for word in plain),
            *("--cert-file", self.cert, "--key-file", self.key, "--bcrypt-cost", "4"),
            *("--trusted-ca-file", self.ca.file, "--client-cert-auth"),
        )
        uvloop.run(self._create_users())

    def spawn(self, name, *argv):
        with (self.folder / f"{name}.log").open("ab") as log:
            env = child_environment() | {"HVLAB_TOKEN": "token"}
            process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stderr=log, env=env)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def coordinator(self, name, password):
        """Start a coordinator, and return its process."""
        process = self.spawn(
            name,
            *(sys.executable, "-m", "coordinator", "--state-dir", self.folder / name),
            *("--leader-name", name, "--listen", f"{HOST}:0", "--api", f"{HOST}:0"),
            *("--api-cert", self.cert, "--api-key", self.key, "--log-format", "json"),
            *("--secret-file", self.folder / "cluster.secret", "--create-secret"),
            *("--store", "etcd", "--etcd", self.etcd_url, "--etcd-ca", self.ca.file),
            *("--etcd-cert", self.cert, "--etcd-key", self.key),
            *("--etcd-user", "hvlab", "--etcd-password-file", password),
        )
        return process

    async def logged(self, name, *fragments):
        """Wait for a line with all `fragments` in a program's log, and return all such lines."""

        async def find():
            lines = self.log(name).split("\n")[:-1]
            return [line for line in lines if all(word in line for word in fragments)] or None

        return await until(f"{name} did not log {fragments}", find, WITHIN_S)

    async def api_of(self, name, event="ready"):
        return json.loads((await self.logged(name, f'"event": "{event}"'))[0])["api"]

    def credentials(self, user="hvlab", **changes):
        files = {"etcd_ca": self.ca.file, "etcd_cert": self.cert, "etcd_key": self.key}
        files["etcd_password_file"] = self.password if user else None
        return etcd_credentials([self.etcd_url], user, **(files | changes))

    async def as_root(self, path, **body):
        tls = client_context(self.ca.file, self.cert, self.key)
        credentials = Credentials(tls=tls, user="root", read_password=lambda: "root")
        gateway = Gateway([self.etcd_url], credentials)
        try:
            return await gateway.write(path, body, WITHIN_S)
        finally:
            await gateway.close()

    async def _create_users(self):
        async def responds():
            with contextlib.suppress(StoreError):
                return await self.as_root("kv/range", key=to_base64("x"))
            return None

        await until("etcd did not start", responds, WITHIN_S)
        for name, password in (("root", "root"), ("hvlab", PASSWORD), ("watcher", PASSWORD)):
            await self.as_root("auth/user/add", name=name, password=password)
            await self.as_root("auth/role/add", name=name)
            await self.as_root("auth/user/grant", user=name, role=name)
            keys = {"key": to_base64(f"{name}/"), "range_end": to_base64(f"{name}0")}
            await self.as_root("auth/role/grant", name=name, perm={"permType": "READWRITE", **keys})
        await self.as_root("auth/enable")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield Site(tmp_path_factory.mktemp("tls"), stack)


@pytest.fixture(scope="module")
def coordinators(site):
    for name in ("c1", "c2"):
        site.coordinator(name, site.password)
    return {uvloop.run(site.api_of(name)): name for name in ("c1", "c2")}


@pytest.fixture
def trusting(site, monkeypatch):
    monkeypatch.setenv("HVLAB_CA_FILE", str(site.ca.file))
    monkeypatch.delenv("HVLAB_TOKEN", raising=False)


@pytest.fixture
def cli(site, tmp_path):
    cli = Cli(tmp_path, "")
    cli.env["HVLAB_CA_FILE"] = str(site.ca.file)
    return cli


@pytest.fixture
def follower(coordinators, trusting):
    """The URL of the coordinator that does not lead."""

    async def find():
        for url in coordinators:
            with contextlib.suppress(CliError):
                if (await Client(url).get("/status"))["leader_api"] not in (None, url):
                    return url
        return None

    return uvloop.run(until("there is no leader", find, WITHIN_S))


@pytest.fixture
async def tls_shutdowns():
    """Keep the loop running until closed connections are gone, which takes a round trip in TLS."""
    before = len(open_descriptors())  # counted, because uvloop replaces its own with each run
    yield

    async def are_gone():
        return len(open_descriptors()) <= before or None

    await until("a connection is still open", are_gone, WITHIN_S)


# ---- etcd


async def test_calls_and_watches_log_in_again_when_the_token_is_no_longer_valid(
    site, tls_shutdowns
):
    store = await EtcdStore.open([site.etcd_url], "watcher", site.credentials("watcher"))

    async def revoke_tokens():
        await site.as_root("auth/user/changepw", name="watcher", password=PASSWORD)

    try:
        await revoke_tokens()
        assert await store.take_term(7, "c1") == 7
        await revoke_tokens()
        async with asyncio.timeout(WITHIN_S), contextlib.aclosing(store.watch("", 1)) as rows:
            assert (await anext(rows)).value == {"term": 7, "leader": "c1"}
    finally:
        await store.close()


def with_common_name(site):
    issued = x509.load_pem_x509_certificate(site.cert.read_bytes())
    certificate = x509.CertificateBuilder(
        *(issued.issuer, x509.Name.from_rfc4514_string("CN=hvlab"), issued.public_key(), 1),
        *(issued.not_valid_before_utc, issued.not_valid_after_utc),
    ).sign(site.ca.identity.key, hashes.SHA256())
    pem = certificate.public_bytes(serialization.Encoding.PEM)
    return site.credentials(etcd_cert=private_file(site.folder / "named.pem", pem))


def with_foreign_certificate(site):
    cert, key = site.other_ca.issue("host")
    return site.credentials(etcd_cert=cert, etcd_key=key)


REFUSALS = {
    "--etcd-ca": lambda site: site.credentials(etcd_ca=site.other_ca.file),
    "--etcd-cert": lambda site: site.credentials(etcd_cert=None, etcd_key=None),
    "client certificate": with_foreign_certificate,
    "common name": with_common_name,
    "requires a user": lambda site: site.credentials(""),
    "password of user 'nobody'": lambda site: site.credentials("nobody"),
    "permission denied for user 'watcher'": lambda site: site.credentials("watcher"),
}


@pytest.mark.parametrize("cause", REFUSALS)
async def test_a_refusal_by_etcd_names_its_cause(site, cause, tls_shutdowns):
    seen = []
    credentials = replace(REFUSALS[cause](site), on_denied=lambda *row: seen.append(row))

    with pytest.raises(AccessDenied, match=cause):
        await EtcdStore.open([site.etcd_url], "hvlab/lab", credentials)

    assert [(url, cause in text) for url, text in seen] == [(site.etcd_url, True)]


def test_a_wrong_password_is_logged_once_shown_in_status_and_can_be_corrected(site, follower, cli):
    password = private_file(site.folder / "wrong", b"wrong\n")
    process = site.coordinator("c3", password)
    url = uvloop.run(site.api_of("c3", "waiting-for-etcd"))

    code, _, error = cli.call("status", "--api", url)
    assert code == EXIT_FAILED
    assert "refused the password of user 'hvlab'" in error

    async def listed():
        _, out, _ = await asyncio.to_thread(cli.call, "status", "--api", f"{follower},{url}")
        return " ".join(out.split()) if "HANDSHAKE FAILED" in out else None

    assert "refused the password" in uvloop.run(until("no line in status", listed, WITHIN_S))
    first, *later = uvloop.run(site.logged("c3", "authentication-failed"))
    assert json.loads(first)["count"] == 1
    assert all(json.loads(line)["count"] > 2 for line in later)  # at most one a minute

    password.write_bytes(site.password.read_bytes())
    assert uvloop.run(site.api_of("c3")).startswith("https://")
    process.terminate()
    assert process.wait(WITHIN_S) == 0


# ---- The API


def test_the_cli_follows_a_follower_to_the_leader(follower, cli):
    code, out, _ = cli.call("cluster", "set", "Description=x", "--api", follower, "--json")

    assert (code, json.loads(out)["error"]["code"]) == (EXIT_FAILED, "no-cluster")


async def test_the_package_follows_a_follower_to_the_leader(follower, tls_shutdowns):
    async with Lab.connect(follower) as lab:
        assert await lab.run("vm", "list") == []
        with pytest.raises(Refused) as refusal:
            await lab.create_vm("web01")

    assert refusal.value.code == "no-cluster"


async def test_the_console_follows_a_follower_to_the_leader(follower, tls_shutdowns):
    feed = Feed(lambda: [follower])

    async def is_at_leader():
        status = feed.state.status
        return bool(status.get("leader") and not status["leader_api"]) or None

    class Watcher:
        def needs(self):
            return ()

        def refresh(self):
            pass

    watcher = Watcher()
    feed.watch(watcher)
    try:
        assert await until("the console did not find the leader", is_at_leader, WITHIN_S)
    finally:
        task = feed._task
        feed.unwatch(watcher)
        await asyncio.wait([task])


@needs_pwsh
def test_powershell_follows_a_follower_and_refuses_another_ca(site, coordinators, follower):
    path = "[Runtime.CompilerServices.FormattableStringFactory]::Create('/cluster/start')"
    post = f"[Hvlab.Api]::Lab.Post({path}, $null)"
    with PowerShell(follower) as pwsh:
        refused = pwsh.run(post)
        result = pwsh.run(f"$env:HVLAB_CA_FILE = '{site.other_ca.file}'; {post}")

    assert "no cluster" in refused.errors[0]["message"].lower()
    assert "HVLAB_CA_FILE" in result.errors[0]["message"]
    assert uvloop.run(site.logged(coordinators[follower], "authentication-failed", "CA_FILE"))


def test_an_untrusted_certificate_is_explained_on_both_sides(site, coordinators, follower, cli):
    untrusting = Cli(cli.home.root.parent, "")
    untrusting.env["HVLAB_CA_FILE"] = str(site.other_ca.file)

    async def listed():
        code, _, error = await asyncio.to_thread(untrusting.call, "status", "--api", follower)
        assert code == EXIT_NO_API
        assert "not trusted" in error
        assert "HVLAB_CA_FILE" in error
        code, out, _ = await asyncio.to_thread(cli.call, "status", "--api", follower, "--json")
        assert code == EXIT_OK
        return [row for row in json.loads(out)["rejected"] if "CA_FILE" in row["reason"]] or None

    assert uvloop.run(until("no row in status", listed, WITHIN_S))[0]["peer"] == "API client"
    assert uvloop.run(site.logged(coordinators[follower], "authentication-failed", "CA_FILE"))


async def test_the_package_refuses_another_ca(site, follower, monkeypatch, tls_shutdowns):
    monkeypatch.setenv("HVLAB_CA_FILE", str(site.other_ca.file))

    with pytest.raises(Unreachable, match="HVLAB_CA_FILE"):
        await Api([follower], timeout_s=0).get("/status")


def test_plain_http_request_gets_a_hint_to_use_https(site, coordinators, follower, cli):
    code, _, error = cli.call("status", "--api", follower.replace("https:", "http:"))

    assert code == EXIT_FAILED
    assert "https://" in error
    assert uvloop.run(site.logged(coordinators[follower], "authentication-failed", "plain HTTP"))


def test_silent_connections_do_not_lock_clients_out(follower, cli):
    address = HOST, int(follower.rpartition(":")[2])
    with contextlib.ExitStack() as stack:
        silent = [stack.enter_context(socket.create_connection(address)) for _ in range(150)]
        silent[0].settimeout(WITHIN_S)

        assert silent[0].recv(1) == b""
        assert cli.call("status", "--api", follower)[0] == EXIT_OK

"""Writes a folder for each host of a topology, and one for the administrator.

The administrator's folder holds the CA's key and the original of each secret. They are created
once, so running this again changes the command lines and renews the certificates.
"""

import datetime
import json
import secrets
import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from coordinator.access import node_token
from lab.common.errors import LabError
from lab.deploy.tokens import TOKEN_BYTES
from lab.hosts import certificates, command_lines
from lab.hosts import manifest as files
from lab.hosts.command_lines import EtcdAccess
from lab.hosts.manifest import Manifest
from lab.topology.fabric_support import HOSTS
from lab.topology.hosts import ADMIN
from lab.topology.san import witness_lun
from lab.topology.topology import Topology
from lab.topology.unemulated import require_emulated
from protocol.io.atomic_file import replace_file
from protocol.io.text_file import read_text_file
from protocol.io.tls import CA_VARIABLE
from protocol.tokens import TOKEN_VARIABLE
from protocol.units import MIB

CA_KEY, CLUSTER_NAME, ENVIRONMENT = "ca-key.pem", "cluster-name", "env"


@dataclass(frozen=True, slots=True)
class ExistingEtcd:
    """An etcd that hvlab does not run."""

    urls: tuple[str, ...] = ()
    user: str = ""
    files: Mapping[str, Path] = field(default_factory=dict)
    """The files to copy, by the coordinator's option in snake case, such as `etcd_ca`."""

    def access(self) -> EtcdAccess:
        paths = command_lines.file_options(**{name: _etcd_file(name) for name in self.files})
        user = (f"--etcd-user={self.user}",) if self.user else ()
        return EtcdAccess(self.urls, (*paths, *user))


def write_folders(topology: Topology, root: Path, existing: ExistingEtcd) -> list[Manifest]:
    """Write the folders under `root`, and return the hosts' manifests. Raises LabError."""
    _check(topology, existing)
    require_emulated(topology, HOSTS)
    store = existing.access() if existing.urls else command_lines.own_etcd(topology)
    api = tuple(command_lines.api_urls(topology))
    manifests = [
        Manifest(topology.name, host, tuple(command_lines.programs_of(topology, host, store)), api)
        for host in topology.hosts
    ]
    try:
        admin = _claim(root, topology.name)
        ca = load_or_create_ca(admin, topology.name)
        for manifest in manifests:
            for name, content in _host_files(topology, manifest, admin, ca, existing).items():
                write_private(root / manifest.host / name, content)
        write_private(admin / ENVIRONMENT, _environment(topology, admin.resolve()).encode())
    except OSError as exc:
        raise LabError(f"cannot write the folders: {exc.filename}: {exc.strerror}") from exc
    return manifests


def _check(topology: Topology, existing: ExistingEtcd) -> None:
    if not topology.hosts:
        raise LabError(
            "the topology has no hosts: list the machines, as in "
            "hosts: {alpha: {addresses: [10.0.1.11], runs: [node1, coordinator]}}"
        )
    if topology.quorum.witness is not None and witness_lun(topology) is None:
        raise LabError(
            f"the witness {topology.quorum.witness.name!r} is a folder, which hosts do not share: "
            "use witness: {disk: NAME} with a LUN of that name, or remove the witness"
        )
    has_members = bool(command_lines.etcd_members(topology))
    if existing.urls and topology.store != "etcd":
        raise LabError("--etcd needs store: etcd in the topology")
    if existing.urls and has_members:
        raise LabError("the hosts run their own etcd: remove e1, e2 and e3 from them, or --etcd")
    if topology.store == "etcd" and not (existing.urls or has_members):
        raise LabError(
            "no host runs etcd: add e1, e2 and e3 to the runs of three hosts, or pass --etcd URL"
        )


def _claim(root: Path, cluster: str) -> Path:
    """Return the administrator's folder. Raises LabError if `root` holds something else."""
    marker = root / ADMIN / CLUSTER_NAME
    if marker.exists():
        if (owner := marker.read_text("utf-8", "replace").strip()) != cluster:
            raise LabError(f"{root} belongs to the cluster {owner!r}: choose another folder")
    elif root.exists() and any(root.iterdir()):
        raise LabError(
            f"{root} is not empty and has no {ADMIN}/{CLUSTER_NAME}: choose a new folder, or "
            f"restore its folder {ADMIN}"
        )
    else:
        write_private(marker, f"{cluster}\n".encode())
    return marker.parent


def load_or_create_ca(admin: Path, cluster: str) -> certificates.Identity:
    """Return the CA whose files are in the folder `admin`. Raises LabError if they are damaged."""
    if not (admin / files.CA).exists():
        created = certificates.create_ca(cluster, datetime.datetime.now(datetime.UTC))
        write_private(admin / CA_KEY, created.key_pem)
        write_private(admin / files.CA, created.certificate_pem)
    try:
        return certificates.Identity.from_pem(
            certificate=(admin / files.CA).read_bytes(), key=(admin / CA_KEY).read_bytes()
        )
    except ValueError as exc:
        raise LabError(
            f"{files.CA} or {CA_KEY} in {admin} is damaged: restore both, or delete both to get a "
            "new CA"
        ) from exc


def _host_files(
    topology: Topology,
    manifest: Manifest,
    admin: Path,
    ca: certificates.Identity,
    existing: ExistingEtcd,
) -> dict[str, bytes]:
    """Return a host's files. It gets only the secrets that its programs need."""
    kinds = {program.kind for program in manifest.programs}
    contents: dict[str, bytes] = {}
    if kinds & {"agent", "coordinator"}:
        contents[files.SECRET] = _original(admin / files.SECRET)
    if kinds & {"agent", "san"} and topology.san is not None:
        contents[files.CHAP] = _chap(topology, admin)
    if kinds & {"coordinator", "etcd"}:
        addresses, now = (
            topology.hosts[manifest.host].addresses,
            datetime.datetime.now(datetime.UTC),
        )
        issued = certificates.issue(ca, topology.name, manifest.host, addresses, now)
        contents[files.CA] = ca.certificate_pem
        contents[files.CERTIFICATE], contents[files.KEY] = issued.certificate_pem, issued.key_pem
    if "coordinator" in kinds:
        contents |= {name: _original(admin / name) for name in (files.TOKEN, files.READ_ONLY_TOKEN)}
        contents |= {_etcd_file(name): path.read_bytes() for name, path in existing.files.items()}
    if agent := manifest.program("agent"):
        if "coordinator" not in kinds:
            contents[files.CA] = ca.certificate_pem
            contents[files.NODE_TOKEN] = _node_token(admin, agent.name)
        for number, path in enumerate(topology.policies, 1):
            contents[command_lines.policy_file(number, path)] = Path(path).read_bytes()
    return contents | {files.MANIFEST: manifest.to_json().encode()}


def _node_token(admin: Path, node: str) -> bytes:
    path = admin / files.TOKEN
    _original(path)
    return f"{node_token(read_text_file(path, MIB).strip(), node)}\n".encode()


def _etcd_file(option: str) -> str:
    return option.replace("_", "-").removesuffix("-file")


def _new_secret() -> str:
    return secrets.token_hex(TOKEN_BYTES)


def _original(path: Path, create: Callable[[], str] = _new_secret) -> bytes:
    if not path.exists():
        write_private(path, f"{create()}\n".encode())
    return path.read_bytes()


def _chap(topology: Topology, admin: Path) -> bytes:
    """Return the topology's CHAP credentials, or generated ones: the SAN is on a real network."""
    if topology.san is not None and (given := topology.san.chap) is not None:
        return json.dumps({"name": given.name, "secret": given.secret}).encode()
    return _original(
        admin / files.CHAP, lambda: json.dumps({"name": topology.name, "secret": _new_secret()})
    )


def _environment(topology: Topology, admin: Path) -> str:
    return (
        f"export HVLAB_API={','.join(command_lines.api_urls(topology))}\n"
        f"export {CA_VARIABLE}={shlex.quote(str(admin / files.CA))}\n"
        f'export {TOKEN_VARIABLE}="$(cat {shlex.quote(str(admin / files.TOKEN))})"\n'
    )


def write_private(path: Path, content: bytes) -> None:
    """Write a file that only its owner can read. It appears complete or not at all."""
    for folder in reversed(path.parents):
        if not folder.is_dir():
            folder.mkdir(mode=0o700)
    replace_file(path, content)

"""The command lines of a host's programs. They are a lab's, plus real addresses and TLS."""

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.deploy import etcd, san
from lab.deploy.launch import Programs
from lab.hosts import manifest as files
from lab.hosts.manifest import ETCD_CLIENT_PORT, ETCD_PEER_PORT, FOLDER, Program
from lab.net.fabric.layout import DEFAULT_PORTS, Layout
from lab.topology.checks import ETCD_MEMBERS
from lab.topology.hosts import addresses_of, host_of, networks_needed
from lab.topology.san import SAN
from lab.topology.topology import Topology

STATE = FOLDER / files.STATE
OPTIONS_ONLY = Programs(agent=(), coordinator=())


@dataclass(frozen=True, slots=True)
class EtcdAccess:
    """The etcd that the coordinators use, and their options for it."""

    urls: Sequence[str] = ()
    options: Sequence[str] = ()


def file_options(**names: str) -> tuple[str, ...]:
    """Return `--some-option FOLDER/NAME` for each `some_option=NAME`."""
    return tuple(
        word
        for option, name in names.items()
        for word in (f"--{option.replace('_', '-')}", str(FOLDER / name))
    )


def policy_file(number: int, path: str) -> str:
    """Return where a policy file goes. Each has its own folder, so that it keeps its name."""
    return f"policies/{number}/{Path(path).name}"


def etcd_members(topology: Topology) -> tuple[etcd.Member, ...]:
    """Return the etcd members that the hosts run; none if the cluster uses another store."""
    if topology.store != "etcd" or host_of(topology, ETCD_MEMBERS[0]) is None:
        return ()
    return tuple(_etcd_member(topology, name) for name in ETCD_MEMBERS)


def _etcd_member(topology: Topology, name: str) -> etcd.Member:
    """A member uses its host's first address, and each other one that is on a cluster network."""
    first = _first_address(topology, name)
    more = tuple(
        address
        for network, address in addresses_of(topology, host_of(topology, name) or "").items()
        if address != first and topology.role(network) != "None"
    )
    return etcd.Member(name, f"{first}:{ETCD_CLIENT_PORT}", f"{first}:{ETCD_PEER_PORT}", more)


def own_etcd(topology: Topology) -> EtcdAccess:
    """Return the access to the members that the hosts run, if there are any."""
    # Network by network, so that the URL after a lost host's is another host's.
    networks = itertools.zip_longest(*(member.clients for member in etcd_members(topology)))
    urls = [f"https://{address}" for addresses in networks for address in addresses if address]
    options = file_options(etcd_ca=files.CA, etcd_cert=files.CERTIFICATE, etcd_key=files.KEY)
    return EtcdAccess(urls, options if urls else ())


def api_urls(topology: Topology) -> list[str]:
    return [f"https://{_api(topology, name)}" for name in topology.all_coordinators]


def programs_of(topology: Topology, host: str, store: EtcdAccess) -> Iterator[Program]:
    """Yield the host's programs in starting order."""
    runs, layout = topology.hosts[host].runs, _layout(topology)
    members = etcd_members(topology)
    yield from (_etcd(topology, member, members) for member in members if member.name in runs)
    if SAN in runs:
        portals = san.requested_portals(layout)
        chap = file_options(chap_file=files.CHAP)
        yield Program(SAN, "san", san.san_options(topology, STATE / SAN, portals, chap), portals)
    for name in runs:
        if name in topology.all_coordinators:
            yield _coordinator(topology, layout, name, host, store)
    yield from (_agent(topology, layout, name) for name in runs if name in topology.nodes)


def _first_address(topology: Topology, program: str) -> str:
    return str(topology.hosts[host_of(topology, program) or ""].addresses[0])


def _api(topology: Topology, coordinator: str) -> str:
    return f"{_first_address(topology, coordinator)}:{DEFAULT_PORTS.api}"


def _layout(topology: Topology) -> Layout:
    addresses = {
        name: {net: addresses_of(topology, host_of(topology, name) or "")[net] for net in networks}
        for name, networks in networks_needed(topology).items()
    }
    return Layout(
        nodes={name: addresses[name] for name in topology.nodes},
        coordinators={name: addresses[name] for name in topology.all_coordinators},
        san=addresses.get(SAN, {}),
        api_addresses={},
        loop="",
        ports=DEFAULT_PORTS,
    )


def _control(layout: Layout, coordinator: str) -> dict[str, str]:
    addresses = layout.coordinators[coordinator]
    return {net: f"{address}:{layout.ports.control}" for net, address in addresses.items()}


def _etcd(topology: Topology, member: etcd.Member, members: Sequence[etcd.Member]) -> Program:
    plain = etcd.options(member, members, STATE / "etcd" / member.name, topology.name)
    options = (
        *(option.replace("http://", "https://") for option in plain),
        *file_options(cert_file=files.CERTIFICATE, key_file=files.KEY, trusted_ca_file=files.CA),
        *file_options(peer_cert_file=files.CERTIFICATE, peer_key_file=files.KEY),
        *file_options(peer_trusted_ca_file=files.CA),
        # --trusted-ca-file makes etcd demand a client certificate. --client-cert-auth would add
        # only a warning in its log for each request to the JSON gateway.
        "--peer-client-cert-auth",
        # After a network has failed, etcd can count a working member as disconnected, and then
        # refuses every replacement. `EtcdMember.check_others` reads through each member instead.
        "--strict-reconfig-check=false",
    )
    return Program(member.name, "etcd", options, (*member.clients, *member.peers))


def _coordinator(
    topology: Topology, layout: Layout, name: str, host: str, store: EtcdAccess
) -> Program:
    api, listen = _api(topology, name), tuple(_control(layout, name).values())
    options = (
        *OPTIONS_ONLY.coordinator_argv(
            topology, name, STATE / name, listen, api, store.urls, token_files=False, shaping="none"
        ),
        *file_options(token_file=files.TOKEN, read_only_token_file=files.READ_ONLY_TOKEN),
        *file_options(api_cert=files.CERTIFICATE, api_key=files.KEY),
        *file_options(secret_file=files.SECRET),
        *("--api-name", host),
        *store.options,
        *(("--wait-for-etcd",) if store.urls else ()),
    )
    return Program(name, "coordinator", options, (api,))


def _agent(topology: Topology, layout: Layout, node: str) -> Program:
    portals, chap = san.requested_portals(layout), file_options(chap_file=files.CHAP)
    policies = tuple(
        str(FOLDER / policy_file(*numbered)) for numbered in enumerate(topology.policies, 1)
    )
    options = OPTIONS_ONLY.agent_argv(
        topology.model_copy(update={"policies": policies}),
        layout,
        node,
        STATE / "nodes" / node,
        [_control(layout, name) for name in layout.coordinators],
        san.initiator_options(topology, layout, node, portals, chap),
    )
    listens = (f"{address}:{layout.ports.migration}" for address in layout.nodes[node].values())
    return Program(
        node, "agent", (*options, *file_options(secret_file=files.SECRET)), tuple(listens)
    )

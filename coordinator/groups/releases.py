"""Each node's release of Windows Server, each VM's configuration version, and which fit together.

A host runs only the VM versions of its own release. No VM is newer than the functional level.
"""

from dataclasses import replace

from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName
from protocol.vm_settings.table import DEFAULT_SETTINGS, StoredSettings
from protocol.windows.personalities import Feature, Personality


def _original(state: CoreState) -> Personality:
    """Return the release of nodes and VMs that name none. Upgrades do not change it."""
    cluster = state.cache.cluster
    return state.config.personality if cluster is None else cluster.formed_as or cluster.personality


def release_of(state: CoreState, node: NodeName) -> Personality:
    """Return a node's release.

    A member's release is in its row, so the release is known while the member is down.
    """
    if (row := state.cache.nodes.get(node)) is not None:
        return row.personality or _original(state)
    agent = state.agents.by_node(node)
    return (agent.installation.personality if agent else None) or _original(state)


def version_of(state: CoreState, settings: StoredSettings) -> str:
    has_none = settings.version == DEFAULT_SETTINGS.version
    return _original(state).release.vm_versions[-1] if has_none else settings.version


def with_version(state: CoreState, settings: StoredSettings, *, is_new: bool) -> StoredSettings:
    """Return the settings of a new or exported VM, with its version from 2016 on.

    Earlier levels have one version each. They record none, so their exports open in any lab.
    """
    if not state.cache.supports(Feature.VM_VERSIONS):
        return settings
    if is_new and settings.version == DEFAULT_SETTINGS.version:
        return replace(settings, version=state.cache.personality.release.vm_versions[-1])
    return replace(settings, version=version_of(state, settings))


def runs(state: CoreState, node: NodeName, settings: StoredSettings) -> bool:
    return version_of(state, settings) in release_of(state, node).release.vm_versions


def describe_host(state: CoreState, node: NodeName) -> str:
    """Return the words that follow the name of a node, to say which versions it runs."""
    release = release_of(state, node).release
    return f"runs Windows Server {release.title}, which supports {release.vm_version_range}"


def mismatch(state: CoreState, node: NodeName, settings: StoredSettings) -> str:
    version = version_of(state, settings)
    return f"its configuration version is {version}, but node {node} {describe_host(state, node)}"


def runs_updated(state: CoreState, node: NodeName) -> bool:
    """Return whether the node has the version that an update gives a VM."""
    newest = state.cache.personality.release.vm_versions[-1]
    return newest in release_of(state, node).release.vm_versions


def check_new(
    state: CoreState, vm: VmName, node: NodeName | None, settings: StoredSettings
) -> Declined | None:
    """Decline a new or imported VM whose version the functional level or its node lacks."""
    level = state.cache.personality.release
    version = version_of(state, settings)
    nodes = {node} if node else set(state.cache.nodes)
    if version not in level.vm_versions:
        cause = (
            f"its configuration version is {version}, but functional level "
            f"{level.functional_level} (Windows Server {level.title}) supports "
            f"{level.vm_version_range}"
        )
    elif nodes <= state.cache.nodes.keys() and not any(runs(state, n, settings) for n in nodes):
        cause = mismatch(state, min(nodes), settings)
    else:
        return None
    message = f"VM {vm} cannot be added: {cause}. Use another version, or hosts that have it."
    return Declined(ErrorCode.VM_VERSION, message)

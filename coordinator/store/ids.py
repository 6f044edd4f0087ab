"""Stable GUIDs for the objects of a cluster.

A GUID is a hash of the cluster's id and of a key that the object keeps for life. None is stored, so
the objects of an older store have one too.
"""

import functools
import uuid

from coordinator.store.cache import StoreCache
from coordinator.store.rows import VmRow

_NAMESPACE = uuid.UUID("6b1f0c52-8f0d-4a57-9d3e-2c7a51e4b9a6")


@functools.lru_cache(maxsize=65536)
def _hashed(cluster: str, kind: str, key: str) -> str:
    return str(uuid.uuid5(_NAMESPACE, f"{cluster}\n{kind}\n{key}"))


def guid(cache: StoreCache, kind: str, key: str = "") -> str:
    """Return the GUID of the object of this kind that has the permanent `key`."""
    return _hashed("" if cache.cluster is None else cache.cluster.id, kind, key)


def vm_guid(cache: StoreCache, vm: VmRow) -> str:
    """Return the VM's VMId. A rename keeps the folder, and a new VM gets another random seed."""
    return guid(cache, "vm", f"{vm.folder}/{vm.spec.seed}")

"""The further keyword arguments of `Lab.migrate` and `Lab.create_vm`.

`make docs` generates this file from the API's request bodies; see docs/reference/api.md.
"""

import os
from collections.abc import Mapping, Sequence
from typing import Any, TypedDict


class MigrateOptions(TypedDict, total=False):
    policy: str | None
    verify: str | None
    streams: int | str | None
    compress: str | None
    level: int | str | None
    delta: str | float | None
    reuse: bool | None
    checksum: bool | None
    encrypt: bool | None
    stripe: bool | None
    clear_dirty: str | None
    rate: str | float | None
    downtime: str | float | None
    priority: str | None
    storage: str | None
    disk_paths: Mapping[str, Any] | None


class VmOptions(TypedDict, total=False):
    fill: str | None
    start: bool | None
    volume: str | None
    local: bool | None
    disk_resource: str | None
    disks: Sequence[Any] | None
    disk_kind: str | None
    parents: Sequence[Any] | None
    switch: str | None
    adapters: Sequence[Any] | None
    compatible: bool | None
    seed: int | str | None
    ha: bool | None
    attach: Sequence[Any] | None
    iso: str | None
    any_personality: bool | None
    kernel: str | os.PathLike[str] | None
    initrd: str | os.PathLike[str] | None
    append: str | None
    disk_image: str | os.PathLike[str] | None
    boot: str | None
    container_image: str | os.PathLike[str] | None
    env: Mapping[str, str] | Sequence[str] | None
    command: str | Sequence[str] | None
    cap_add: str | Sequence[str] | None
    ports: Sequence[int | str] | None
    files: Mapping[str, str | os.PathLike[str] | bytes] | None
    memory_in_use: str | int | None
    dynamic_memory: bool | None
    memory_minimum: str | int | None
    memory_maximum: str | int | None
    memory_buffer: int | str | None
    memory_priority: int | str | None
    memory_demand: str | int | None
    processor_count: int | str | None
    notes: str | None
    tags: str | None
    processor_reserve: int | str | None
    processor_limit: int | str | None
    processor_weight: int | str | None
    processor_demand: int | str | None
    network_demand: int | str | None
    resource_metering: bool | None
    threads_per_core: int | str | None
    processors_per_numa_node: int | str | None
    numa_nodes_per_socket: int | str | None
    nested_virtualization: bool | None
    older_systems_compatible: bool | None
    host_resource_protection: bool | None
    start_action: str | None
    start_delay_s: int | str | None
    stop_action: str | None
    critical_error_action: str | None
    critical_error_timeout_min: int | str | None
    smart_paging_path: str | None
    lock_on_disconnect: bool | None
    session_transport: str | None
    com1_path: str | None
    com1_debugger: bool | None
    com2_path: str | None
    com2_debugger: bool | None
    configuration_in_parent: bool | None
    configuration_folder: str | None
    guest_cache_types: bool | None
    low_mmio_space: str | int | None
    high_mmio_space: str | int | None
    memory_per_numa_node: str | int | None
    heartbeat_service: bool | None
    shutdown_service: bool | None
    data_exchange_service: bool | None
    time_sync_service: bool | None
    backup_service: bool | None
    guest_file_service: bool | None
    checkpoint_type: str | None
    automatic_checkpoints: bool | None
    checkpoint_path: str | None
    generation: int | str | None
    version: str | None
    boot_order: str | None
    num_lock: bool | None
    secure_boot: bool | None
    secure_boot_template: str | None
    network_boot_protocol: str | None
    console_mode: str | None
    pause_after_boot_failure: bool | None
    scsi_controllers: int | str | None
    # The names of topologies and of `hvlab vm create`
    disk: str | int | Sequence[str | int] | None
    dynamic_disks: bool | None
    parent: str | Sequence[str] | None
    port: int | Sequence[int] | None
    no_ha: bool | None
    off: bool | None
    no_wait: bool | None
    group: Mapping[str, Any] | None
    resource: Mapping[str, Any] | None
    configuration: Mapping[str, Any] | None
    checkpoints: Sequence[str] | None

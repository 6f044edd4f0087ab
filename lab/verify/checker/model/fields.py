"""Which fields of the API's objects the model compares, and why it leaves out the others.

The recorder copies only compared fields, so an exempt one never reaches a record.
"""

from collections.abc import Mapping


def words(text: str) -> tuple[str, ...]:
    return tuple(text.split())


VM_SETTINGS = words("""
    memory_in_use dynamic_memory memory_minimum memory_maximum memory_buffer memory_priority
    memory_demand processor_count notes tags processor_reserve processor_limit processor_weight
    processor_demand network_demand resource_metering threads_per_core processors_per_numa_node
    numa_nodes_per_socket nested_virtualization older_systems_compatible host_resource_protection
    start_action start_delay_s stop_action critical_error_action critical_error_timeout_min
    smart_paging_path lock_on_disconnect session_transport com1_path com1_debugger com2_path
    com2_debugger configuration_in_parent configuration_folder guest_cache_types low_mmio_space
    high_mmio_space memory_per_numa_node heartbeat_service shutdown_service data_exchange_service
    time_sync_service backup_service guest_file_service checkpoint_type automatic_checkpoints
    checkpoint_path generation version boot_order num_lock secure_boot secure_boot_template
    network_boot_protocol console_mode pause_after_boot_failure scsi_controllers
""")
HOST_SETTINGS = words("""
    numa_spanning enhanced_session_mode storage_migrations_max migrations_max migration_performance
    migration_enabled migration_authentication migration_any_network migration_networks
    metering_interval_hours memory_reserve_mb logical_processors
""")
ADAPTER_SETTINGS = words("""
    name switch static_mac legacy vlan_mode vlan_id secondary_vlan_id vlan_list mac_spoofing
    dhcp_guard router_guard port_mirroring ieee_priority_tag allow_teaming device_naming
    protected_network maximum_bandwidth minimum_bandwidth bandwidth_weight vmq_weight iov_weight
    iov_queue_pairs iov_interrupt_moderation ipsec_offload_max_sa storm_limit
    dynamic_ip_address_limit isolation_mode isolation_id allow_untagged multi_tenant_stack acls
""")
SWITCH_SETTINGS = words("""
    name type net_adapter notes allow_management_os bandwidth_mode default_flow_bandwidth
    default_flow_weight
""")

RESOURCES = {"machine": "Virtual Machine", "configuration": "Virtual Machine Configuration"}
"""The prefix of a resource's fields in its VM, and its type."""

NO_MAC = "000000000000"
"""An adapter's address until its first start. The model waits for another."""

COMPARED: Mapping[str, tuple[str, ...]] = {
    "vm": (
        *VM_SETTINGS,
        *("name", "memory_bytes", "compatible", "switch", "adapters", "clustered"),
        *("workload", "fill", "seed", "guest", "kernel", "initrd", "boot", "container_image"),
        *("cap_add", "guid", "created_at", "address", "ports", "parent_checkpoint_id"),
        *("home", "folder", "disks", "drives", "disk_image"),
    ),
    "adapter": (*ADAPTER_SETTINGS, "number", "mac"),
    "drive": ("kind", "slot", "path"),
    "checkpoint": (
        *("id", "name", "parent", "created_at", "has_memory", "memory_bytes"),
        "processor_count",
    ),
    "vhd": ("volume", "path", "size_bytes", "kind", "parent", "vm", "missing"),
    "disk": ("id", "name", "clustered", "size_bytes", "volume", "maintenance"),
    "switch": (*SWITCH_SETTINGS, "host_adapters"),
    "sites": ("sites",),
    "quorum": ("mode", "witness"),
    "migration networks": ("order", "exclude", "fallback"),
    "group": ("settings", "resources"),
    "resource": ("name", "settings"),
    "node": (
        *HOST_SETTINGS,
        *("name", "id", "guid", "weight", "vm_path", "vhd_path", "mac_minimum", "mac_maximum"),
        *("migration_rate_bytes_per_s", "paused"),
    ),
    "network": (
        *("name", "display_name", "role", "metric", "auto_metric"),
        "migration_rate_bytes_per_s",
    ),
    "volume": ("name", "disk", "disk_id", "redirected", "maintenance"),
    "affinity rule": ("name", "type", "enabled", "soft", "groups"),
    "group set": (
        *("name", "startup_setting", "startup_count", "startup_delay", "is_global"),
        *("groups", "providers"),
    ),
}
"""By type of response. The cluster's writable properties are compared too."""

EXEMPT: Mapping[str, Mapping[str, str]] = {
    "it may hold a secret": {"vm": "append command files"},
    "it is measured, or reported by a node or a guest": {
        "vm": """
            uptime_s steps dirty_bytes_per_s busy_processors sent_bytes_per_s disk_io running
            pause_reasons
            ready listening guest_contact heartbeat guest_name guest_addresses accelerator processor
            memory_assigned_bytes memory_demand_bytes memory_status
        """,
        "node": """
            joined connected incarnation memory_bytes memory_free_bytes memory_kept_bytes lease_s
            silent_s disk_io tracker processor linux_guests linux_problem addresses routes
            personality release
        """,
        "network": "state failed_interfaces interfaces",
        "volume": "size_bytes free_bytes nodes disk_io",
        "disk": "number content paths",
    },
    "faults change it, and other invariants judge it": {
        "vm": "node epoch state power_state wish saved paused configuration_state",
        "group": "state owner epoch wish status_information PersistentState",
        "resource": "state owner wish",
        "node": """
            state votes status_information stopped stopped_without_quorum quarantined_until dropouts
            vms running_vms
        """,
        "volume": "state owner epoch resource_state fault_state",
        "disk": "state owner epoch registered to_be_fenced",
        "vhd": "mounted_on",
        "quorum": "votes present needed has_quorum known forced may_fail outlook index nodes",
    },
    "it reports on work or on failures": {
        "vm": "attempt reason checkpoint_job shutdown_failure storage_move transfer",
        "group": "reason moving_to failovers retry_at migration move_pending",
        "resource": "reason restarts move_pending",
        "node": """
            join_reason draining drain_status drain_target drain_reason failback_status validation
        """,
        "volume": "being_removed moving_to reason",
        "disk": "moving_to reason",
        "quorum": "pending",
    },
    "it is derived from other fields": {
        "vm": """
            path boot_devices highly_available shared_storage proxied has_integration_services
            checkpoint_count checkpoint_files parent_checkpoint_name
        """,
        "adapter": "address",
        "drive": "controller_type controller_number controller_location disk",
        "checkpoint": "disks",
        "vhd": "format full_path parent_full_path",
        "disk": "guid role",
        "switch": "node network",
        "quorum": "personality",
        "migration networks": "banned configured effective of_hosts warnings warning",
        "group": "name guid vm_guid type core preferred_owners failover_limit",
        "resource": """
            guid type group core depends_on possible_owners parameters maintenance disk_id
        """,
        "node": "migration_slots",
        "network": "guid csv",
        "volume": "guid path vms",
    },
    "the topology sets it, and no request does": {
        "network": "subnet gateway rate_bytes_per_s links",
    },
    "it is not emulated, so only its default is accepted": {
        "drive": "minimum_iops maximum_iops qos_policy_id persistent_reservations",
    },
}
"""By reason and by type of response."""

EXEMPT_RESPONSES = {
    "it reports on work or on failures": """
        Attempt MemoryMap LogEvent Job VhdJob KnownTest Validation ValidationShort Report Why
    """,
    "it is measured, or reported by a node or a guest": """
        MeteringReport CompatibilityReport VhdDetails Installation
    """,
    "it is derived from other objects": "Status StatusSummary Cluster VirtualSwitch",
}
"""The types of response of which the model has no field, by reason."""


def exempt_fields(response: str) -> list[str]:
    return [name for fields in EXEMPT.values() for name in fields.get(response, "").split()]

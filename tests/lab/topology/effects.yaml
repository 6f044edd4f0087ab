# For each setting that is declared as applied, a test that observes its effect.
# test_declarations.py fails for a setting that is missing here, and for a test that does not exist.
#
# A word that ends with a dot is the prefix of the words after it. The tests are relative to tests/.

# The test sets the value, and sees the cluster, a guest or a link behave differently.
observed:
  live/links/test_settings.py:
    test_fabric_applies_the_setting: >-
      networks.*. rate delay jitter loss duplex networks.*.classes.*. maximum
      nodes.*.networks.*. loss mtu sites.*.wan. rate
    test_network_gives_its_mtu_to_a_nic: networks.*. mtu
  live/faults/test_inject.py:
    test_drop_faults_cut_one_direction_and_restore_earlier_faults: . relay
  live/faults/test_power.py:
    test_restart_reports_what_the_other_node_lost: properties. QuorumGraceTime
  live/migration/test_cluster_properties.py:
    test_properties_change_what_travels: >-
      properties. MigrationCompression MigrationCompressionLevel MigrationKeptPages MigrationDeltaCache
      MigrationDowntime
  lab/net/relay/test_network.py:
    test_slowed_nic_keeps_priorities_and_shrinks_minimums_that_do_not_fit: networks.*.classes.*. priority minimum
    test_senders_share_a_fast_receiver_by_the_weights_of_their_classes: networks.*.classes.*. weight
  windows/importing/live/test_import.py:
    test_condition_holds_in_a_strict_lab_and_survives_collection_and_import: >-
      condition. down paused witness_failed failed_links vms.*.disks.*. local
  live/membership/test_cluster_creation.py:
    test_an_api_is_enough_to_form_a_cluster_with_its_disks_and_vms: vms.*. checkpoints
  live/membership/test_resiliency.py:
    test_cloud_witness_votes_and_has_the_witness_fault: quorum.witness. cloud
  live/membership/test_clients_follow.py:
    test_without_etcds_majority_the_status_names_it_and_vouches_for_nothing: . store
  live/membership/test_bare_nodes.py:
    test_bare_node_can_join_only_after_setup_which_survives_a_restart: nodes.*. failover_clustering
  live/manual/test_across_machines.py:
    test_one_client_and_one_writing_guest_last_through_all_documented_steps: hosts.*. addresses runs
  live/storage/test_direct_bus.py:
    test_disks_outlast_the_cut_of_a_network_but_not_that_of_their_path: san. bus
  windows/live/remoting/test_winrm.py:
    test_pywinrm_lists_nodes_and_migrates_a_vm: . winrm
    test_endpoint_obeys_the_remote_management_setting: nodes.*. remote_management
  live/processes/test_agent_memory.py:
    test_cached_memory_images_are_shown_and_evicted_for_a_new_vm: nodes.*. kept
  live/migration/test_policies.py:
    test_cancelling_under_a_custom_policy_removes_the_throttle: . policies
  live/linux/test_linux_containers.py:
    test_up_follows_edits_and_a_wait_ends_with_the_boot: vms.*. container_image env command files cap_add
    test_vms_of_a_topology_are_reached_on_netns_and_by_name: vms.*. guest
    test_outage_lasts_until_all_ports_that_listened_are_back: vms.*. ports
  live/linux/test_linux_disk.py:
    test_guest_boots_from_a_disk_image: vms.*. disk_image boot
  live/linux/test_linux_driver.py:
    test_kernel_that_does_not_boot_shows_its_console: vms.*. kernel
  live/linux/test_linux_services.py:
    test_stop_vm_cuts_the_power_of_a_guest_without_services_only_with_force: vms.*. initrd
    test_clock_catches_up_only_with_time_synchronization: vms.*. time_sync_service
    test_hung_kernel_loses_heartbeat_and_is_restarted: vms.*.resource. IsAlivePollInterval
  live/linux/test_linux_migrations.py:
    test_migrations_under_load_lose_nothing: vms.*. append
  live/linux/test_linux_processors.py:
    test_two_processors_run_after_migration_and_import: vms.*. processor_count
  windows/live/powershell/test_pwsh_host.py:
    test_vm_lives_on_a_further_drive_and_is_exported_to_a_share: nodes.*. drives
  windows/live/powershell/test_silent_differences.py:
    test_move_gives_each_disk_the_path_that_is_named: vms.*. configuration_folder
  windows/live/powershell/test_hyperv_local_storage.py:
    test_move_back_waits_until_the_earlier_files_are_gone: vms.*. configuration_in_parent
  windows/live/failoverclusters/test_operations.py:
    test_log_has_the_format_of_windows_and_follows_the_level: properties. ClusterLogLevel
  lab/topology/test_effects.py:
    test_networks_and_sites: >-
      . name networks.*. subnet display_name role metric gateway nodes.*. networks site
      nodes.*.networks.*. address migration_networks. order exclude
    test_quorum: quorum. mode quorum.witness. share nodes.*. weight
    test_storage: >-
      san.luns.*. name size use folder vhds.*. size kind
      vms.*. volume disk disk_kind parents vms.*.disks.*. size kind volume
    test_nodes: . personality nodes.*. memory memory_reserve_mb personality processor
    test_vms: vms.*. memory node start ha processor_demand network_demand vms.*.adapters.*. name static_mac
    test_lease_follows_the_timing: timing. delay threshold properties. SameSubnetDelay SameSubnetThreshold
    test_cold_start_waits_for_a_preferred_owner_as_long_as_it_is_told: >-
      properties. ClusterGroupWaitDelay vms.*.group. PreferredOwners
    test_regroup_takes_as_long_as_its_timeouts: properties. ClusSvcRegroupOpeningTimeout ClusSvcRegroupPruningTimeout
    test_vm_that_is_not_reported_fails_after_its_limit: >-
      vms.*.resource. LooksAlivePollInterval PendingTimeout DeadlockTimeout
    test_nodes_with_fast_clocks_give_a_peer_up_earlier: nodes.*. clock
    test_event_expires_after_its_days: properties. EventRetentionDays
    test_node_moves_the_storage_of_as_many_vms_as_it_may: nodes.*. storage_migrations_max
    test_nic_and_wan_shape_their_packets: >-
      nodes.*.networks.*. rate delay jitter sites.*.wan. delay jitter loss
    test_programs_are_on_their_networks_and_sites: >-
      coordinator. networks site coordinators.*. networks site san. networks site
    test_node_has_an_adapter_only_on_a_shared_switch: switches. name allow_management_os
    test_periods_of_restarts_and_failovers: vms.*.resource. RestartPeriod vms.*.group. FailoverPeriod
  lab/containers/test_folder_service.py:
    test_topology_gets_its_isos_and_drives_also_in_a_lab_that_lacked_them: . isos nodes.*. drives
  lab/topology/test_condition.py:
    test_vm_that_is_off_takes_no_memory_until_it_starts: . strict properties. OfflineVmsHoldMemory
  lab/verify/simulation/topology/test_topology_cluster.py:
    test_cluster_has_the_nodes_networks_quorum_and_vms_of_the_topology: quorum.witness. disk
    test_migration_needs_the_switch_and_the_iso_on_the_target: . isos nodes.*. switches vms.*. switch iso
  lab/verify/simulation/test_cluster_settings.py:
    test_processor_limit_holds_after_a_change_a_migration_and_a_restart: vms.*. processor_limit
    test_start_action_decides_after_the_node_has_restarted: vms.*. start_action
    test_start_delay_begins_anew_with_each_start_of_the_node: vms.*. start_delay_s
  lab/verify/simulation/storage/test_resiliency.py:
    test_vm_is_turned_off_after_its_timeout_and_restarts_when_storage_is_back: vms.*. critical_error_timeout_min
    test_vm_survives_a_preempted_key_only_with_action_pause: vms.*. critical_error_action
  lab/verify/simulation/test_cluster_isolation.py:
    test_level_1_does_not_isolate_a_silent_node: properties. ResiliencyLevel
    test_period_of_a_group_overrides_the_default: properties. ResiliencyDefaultPeriod vms.*.group. ResiliencyPeriod
    test_at_most_a_quarter_of_the_nodes_is_quarantined: properties. QuarantineThreshold
    test_third_dropout_quarantines_the_node_and_migrates_its_vm: properties. QuarantineDuration
  windows/whatif/test_networks.py:
    test_either_node_may_win_a_disk_witness_that_needs_no_network: san. bus
    test_adapter_takes_all_networks_that_it_carries_unless_it_is_in_a_team: nodes.*.uplinks.*. adapters networks
    test_node_with_a_private_switch_that_was_not_chosen_is_a_warning: nodes.*. switch_types
  windows/whatif/test_imported_clusters.py:
    test_answer_is_right_or_inconclusive_with_its_reason: not_carried_over.*. subjects message unknown vms
  lab/net/vmswitch/test_vlans.py:
    test_untagged_frame_passes_in_both_directions_or_in_neither: >-
      vms.*.adapters.*. vlan_mode vlan_id secondary_vlan_id vlan_list
  lab/net/vmswitch/io/test_switch.py:
    test_foreign_mac_address_needs_spoofing: vms.*.adapters.*. mac_spoofing
  agent/migration/io/test_used_pages.py:
    test_only_the_memory_in_use_is_sent_and_allocated: vms.*. memory_in_use
  agent/memory/io/test_guest_memory.py:
    test_files_fill_is_mostly_nonzero_and_differs_by_seed: vms.*. fill
  agent/guests/test_ledger.py:
    test_ledger_wraps_around_when_disk_is_full: vms.*. workload
  san/io/test_program.py:
    test_libiscsi_logs_in_only_with_correct_chap_secret: san.chap. name secret
  coordinator/test_startup_order.py:
    test_cold_start_skips_stopped_and_non_persistent_groups: vms.*.group. PersistentState
  coordinator/test_properties.py:
    test_cluster_with_an_odd_stored_name_can_be_configured_and_renamed: properties. Name
  coordinator/drives/test_drives.py:
    test_generation_2_has_only_scsi_and_vhdx: vms.*. generation
    test_vm_takes_four_ide_drives_and_256_scsi_drives: vms.*. scsi_controllers
  coordinator/groups/test_dynamic_memory.py:
    test_assignment_follows_demand_up_and_down: vms.*. dynamic_memory memory_minimum memory_buffer memory_demand
    test_assignment_stops_at_maximum_until_that_is_raised: vms.*. memory_maximum
    test_higher_priority_takes_memory_from_lower_under_pressure: vms.*. memory_priority
  coordinator/groups/test_processors.py:
    test_compatible_vm_migrates_to_older_cpu_and_any_vm_to_newer: vms.*. compatible
  coordinator/groups/test_processor_limit.py:
    test_vm_that_is_to_run_needs_as_many_logical_processors: nodes.*. logical_processors
  coordinator/groups/test_placement.py:
    test_placement_matches_reference_implementation: vms.*.group. AntiAffinityClassNames vms.*.resource. PossibleOwners
  coordinator/groups/test_restarting.py:
    test_the_failover_threshold_is_one_less_than_the_nodes_unless_it_is_set: vms.*.group. FailoverThreshold
    test_a_failed_group_is_tried_again_after_its_retry_period: vms.*.resource. RetryPeriodOnFailure
  coordinator/groups/rules/test_affinity.py:
    test_group_without_a_free_node_waits_and_starts_when_one_returns: >-
      affinity_rules.*. type groups properties. ClusterEnforcedAntiAffinity
    test_soft_or_disabled_rule_lets_groups_share_a_node: affinity_rules.*. soft enabled
  coordinator/groups/rules/test_start_order.py:
    test_dependent_fails_over_after_its_provider_and_the_delay: group_sets.*. groups providers startup_delay
    test_online_setting_counts_from_when_the_provider_is_online: group_sets.*. startup_setting
    test_startup_count_decides_whether_a_failed_provider_blocks: group_sets.*. startup_count
    test_global_set_delays_all_groups_but_its_own_providers: group_sets.*. is_global
  coordinator/groups/rules/test_preemption.py:
    test_group_that_may_not_preempt_waits_for_memory: properties. MinimumPreemptorPriority MinimumNeverPreemptPriority
    test_lowest_priority_gives_way_and_returns_when_there_is_room: vms.*.group. Priority
  coordinator/history/io/test_aged_coordinator.py:
    test_retention_deletes_old_records_without_lowering_metrics: >-
      properties. MigrationRetentionDays MigrationRetentionCount EventRetentionCount
  coordinator/membership/test_drain_on_shutdown.py:
    test_vm_is_live_migrated_or_else_saved_and_moved: properties. DrainOnShutdown nodes.*. migration_enabled
  coordinator/membership/test_evicting.py:
    test_an_evicted_node_is_added_again_only_after_the_delay: properties. AddEvictDelay
  coordinator/membership/test_installations.py:
    test_standard_edition_cannot_install_clustering: nodes.*. edition
  coordinator/membership/test_upgrades.py:
    test_vm_never_moves_to_a_host_without_its_version: vms.*. version
  coordinator/migration/test_host_settings.py:
    test_drain_respects_the_limits_of_source_and_target: nodes.*. migrations_max
    test_migrations_per_node_replaces_the_limits_of_all_hosts: properties. MigrationsPerNode
    test_maximum_parallel_migrations_overrides_the_hosts: properties. MaximumParallelMigrations
    test_performance_option_of_the_source_decides: nodes.*. migration_performance
    test_networks_of_the_target_apply_only_to_unclustered_vms: nodes.*. migration_any_network migration_networks
  coordinator/migration/test_move_types.py:
    test_default_move_type_overrides_the_threshold: properties. MoveTypeThreshold vms.*.resource. DefaultMoveType
  coordinator/migration/test_fairness.py:
    test_personality_mode_and_level_decide_what_moves: properties. AutoBalancerMode AutoBalancerLevel
  coordinator/migration/test_failback.py:
    test_no_failback_if_disabled_without_preferred_owners_or_outside_window: >-
      vms.*.group. AutoFailbackType FailbackWindowStart FailbackWindowEnd
  coordinator/migration/test_protected_networks.py:
    test_unmonitored_adapter_does_not_move_its_vm: vms.*.adapters.*. protected_network
    test_only_the_link_of_an_external_switch_counts: switches. type net_adapter
  coordinator/networks/test_adapters.py:
    test_missing_switch_of_second_adapter_blocks_migration_until_it_is_repaired: vms.*.adapters.*. switch
    test_generation_2_vm_has_no_legacy_adapter: vms.*.adapters.*. legacy
  coordinator/quorum/test_reconfigure.py:
    test_lower_quorum_priority_node_loses_its_vote_in_a_tie: properties. LowerQuorumPriorityNodeID
    test_dynamic_quorum_can_be_switched_off: properties. DynamicQuorum
  coordinator/storage/volumes/test_plans.py:
    test_enabling_shared_volumes_is_idempotent_and_irreversible: properties. EnableSharedVolumes
    test_volumes_root_can_be_renamed_only_while_unused: properties. SharedVolumesRoot
  coordinator/vms/test_metering.py:
    test_reset_and_disabling_end_the_period: vms.*. resource_metering
  coordinator/vms/test_node_shutdown.py:
    test_vms_that_are_not_clustered_follow_their_stop_action: vms.*. stop_action local
    test_offline_action_decides: vms.*.resource. OfflineAction
  coordinator/vms/test_power.py:
    test_unmonitored_heartbeat_fails_nothing: vms.*. heartbeat_service vms.*.resource. CheckHeartbeat
    test_guest_without_shutdown_service_refuses_request_but_goes_offline: vms.*. shutdown_service
    test_name_and_addresses_are_shown_while_data_exchange_is_enabled: vms.*. data_exchange_service
  coordinator/vms/test_stops.py:
    test_restart_action_limits_restart_failover_and_retry: vms.*.resource. RestartAction
    test_failover_continues_down_node_list_from_current_owner: vms.*.resource. RestartThreshold
  coordinator/vms/checkpoints/test_jobs.py:
    test_guest_that_cannot_flush_gets_a_standard_checkpoint_or_none: vms.*. backup_service
    test_checkpoint_type_decides_on_memory_or_refuses: vms.*. checkpoint_type

# The test sees only a part: that the value reaches a program or a rule, or what the rule does with
# the default or with a sibling key.
indirect:
  lab/topology/test_effects.py:
    test_programs_get_the_accelerator: . accelerator
    test_memory_check_is_ordered_from_the_source: properties. MigrationMemoryCheck
  lab/containers/test_compose_file.py:
    test_userfaultfd_gives_only_the_nodes_a_device_and_nothing_else: . userfaultfd
  coordinator/migration/test_options.py:
    test_cluster_properties_set_default_migration_options: >-
      properties. MigrationStreams MigrationRate MigrationEncryption
  coordinator/quorum/test_arbitration.py:
    test_arbitration_rotates_to_next_candidate_after_timeout: properties. QuorumArbitrationTimeMax

# Why no result depends on the settings that are declared as descriptive.
descriptive:
  It is free text: >-
    vms.*. notes tags switches. notes properties. Description vms.*.group. Description
    vms.*.resource. Description
  No guest has such a firmware: >-
    vms.*. num_lock secure_boot_template network_boot_protocol console_mode pause_after_boot_failure
  No guest has a desktop, a debugger, or a file service: >-
    vms.*. lock_on_disconnect session_transport com1_debugger com2_debugger guest_file_service
    nodes.*. enhanced_session_mode
  No guest has a device that is passed through: vms.*. guest_cache_types low_mmio_space high_mmio_space
  A node has one NUMA node: vms.*. numa_nodes_per_socket nodes.*. numa_spanning
  No file is written for it: >-
    vms.*. smart_paging_path nodes.*. metering_interval_hours properties. ClusterLogSize
  A node's adapter offloads nothing, and Hyper-V then falls back to software: >-
    vms.*.adapters.*. vmq_weight iov_weight iov_queue_pairs iov_interrupt_moderation ipsec_offload_max_sa
  No guest's driver uses it: vms.*.adapters.*. ieee_priority_tag allow_teaming device_naming
  It qualifies only a setting that is refused: >-
    vms.*.adapters.*. allow_untagged multi_tenant_stack switches. bandwidth_mode

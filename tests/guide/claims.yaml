# The claims of the Hyper-V Server 2008 R2 live migration guide, paraphrased, in the guide's order.
# Each has either `tests` that demonstrate it, or `none`: the reason why it cannot be tested.
# `python -m tests.guide` prints them as tables.

Abstract:
  - claim: Following the guide sets up the networks and leads to a live migration.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]

Using live migration:
  - claim: The product is the successor of Hyper-V Server 2008.
    none: This is product history, which does not apply to hvlab.
  - claim: It provides failover clusters with live migration for planned downtime.
    tests:
      - tests/live/commands/test_cli.py::test_a_migration_and_a_drain_move_a_working_vm
      - tests/test_scenarios.py::test_scenario_matches_its_expected_log_and_expectations[a-drain-moves-every-vm-one-after-the-other]
  - claim: The same clusters handle unplanned downtime.
    tests:
      - tests/test_scenarios.py::test_scenario_matches_its_expected_log_and_expectations[the-owner-dies-and-its-guests-start-elsewhere]
  - claim: The guide's steps move a VM from one cluster node to another.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]

Live migration overview:
  - claim: A VM on a failover cluster is highly available, with minimal interruption for its clients.
    tests:
      - tests/test_scenarios.py::test_scenario_matches_its_expected_log_and_expectations[a-client-waits-for-a-failover-and-not-longer]
      - tests/live/networks/test_service.py::test_failover_moves_the_address_and_resets_existing_connections
  - claim: Live migration requires the Failover Clustering feature on every node.
    tests:
      - tests/coordinator/membership/test_installations.py::test_join_is_refused_until_clustering_feature_is_installed
  - claim: The nodes must form a cluster.
    tests:
      - tests/coordinator/test_refusals.py::test_create_and_migrate_are_refused_without_cluster
  - claim: A running VM moves without dropping connections.
    tests:
      - tests/live/networks/test_proxied_service.py::test_clients_survive_migrations_and_aborts_and_are_reset_by_failover
      - tests/live/networks/test_service.py::test_connections_survive_migrations_with_exactly_once_delivery
      - tests/live/networks/test_service.py::test_curl_and_redis_cli_keep_their_connections_through_migrations
  - claim: The move causes no noticeable downtime.
    tests:
      - tests/test_scenarios.py::test_scenario_matches_its_expected_log_and_expectations[a-migration-moves-the-guest-and-nothing-else]
  - claim: A VM can move only within its own cluster.
    tests:
      - tests/coordinator/migration/test_admission.py::test_migration_refusal_names_cause_and_remedy
  - claim: Hyper-V Server nodes and Windows Server 2008 R2 Server Core nodes can form one cluster.
    tests:
      - tests/coordinator/validation/test_catalogue.py::test_hyper_v_server_and_server_core_may_be_mixed
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[validate-the-cluster-configuration]
  - claim: VMs can migrate between the two editions.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]
  - claim: The nodes need shared storage.
    tests:
      - tests/coordinator/storage/test_high_availability.py::test_moving_running_local_vm_is_refused
      - tests/coordinator/storage/test_high_availability.py::test_local_vm_stays_down_until_its_node_returns
  - claim: The shared storage can be an iSCSI SAN.
    tests:
      - tests/live/storage/test_san_lab.py::test_a_lab_has_the_volumes_of_its_file_and_each_path_can_be_cut_and_healed
      - tests/san/io/test_conformance.py::test_the_tools_of_libiscsi_see_the_disk
  - claim: The shared storage can be a Fibre Channel SAN.
    none: Fibre Channel needs adapters that laptops lack. A node only lists those of its machine.
  - claim: All VMs keep their files on the shared storage.
    tests:
      - tests/coordinator/storage/volumes/test_placement.py::test_volume_with_most_free_space_is_chosen_and_ties_go_to_first
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[set-up-a-virtual-machine-for-live-migration]
  - claim: Only one node at a time runs a VM and holds its state.
    tests:
      - tests/live/membership/test_safety.py::test_vm_runs_exactly_once_whichever_node_is_killed_during_migration
      - tests/live/membership/test_safety.py::test_guests_of_a_frozen_agent_stop_by_themselves_before_they_start_elsewhere

Network recommendations:
  - claim: Nodes that follow the recommendations get no warnings.
    tests:
      - tests/coordinator/validation/test_advice.py::test_four_adapter_topology_has_no_warnings
  - claim: Each node should have a dedicated management adapter.
    tests: &shared
      - tests/coordinator/validation/test_advice.py::test_four_adapter_topology_has_no_warnings
      - tests/coordinator/validation/test_advice.py::test_adapter_shared_by_two_roles_gives_warning
  - claim: Each node should have a dedicated gigabit adapter for live migration.
    tests: *shared
  - claim: Each node should have a gigabit adapter for storage traffic, including shared volumes, and for heartbeats.
    tests: *shared
  - claim: Each node should have one or more adapters for client access to the VMs.
    tests: *shared
  - claim: Management should not share an adapter with VMs.
    tests:
      - tests/coordinator/validation/test_advice.py::test_adapter_shared_by_two_roles_gives_warning
  - claim: The nodes' hardware and settings should be as similar as possible.
    tests:
      - tests/coordinator/validation/test_catalogue.py::test_each_fault_gives_expected_verdict_and_message[Validate Service Pack Levels-<lambda>-Verdict.WARNING-kernel is 6.2 on node node2 and 6.1 on node node1]
      - tests/coordinator/validation/test_catalogue.py::test_each_fault_gives_expected_verdict_and_message[Validate Cluster Service and Driver Settings-<lambda>-Verdict.WARNING-dirty pages is software on node node2 and map on node node1]
      - tests/coordinator/validation/test_catalogue.py::test_each_fault_gives_expected_verdict_and_message[Validate Same Processor Architecture-newer-Verdict.WARNING-needs processor compatibility]
  - claim: Encryption slows live migration considerably and should be off on a private network.
    tests:
      - tests/coordinator/validation/test_advice.py::test_migration_encryption_gives_warning
      - tests/coordinator/migration/test_history.py::test_encrypted_and_unencrypted_history_are_kept_apart
  - claim: Source and target must be on the same subnet.
    tests:
      - tests/coordinator/networks/test_networks.py::test_only_networks_that_both_nodes_are_on_are_tried
  - claim: The VM therefore keeps its address.
    tests:
      - tests/live/networks/test_service.py::test_connections_survive_migrations_with_exactly_once_delivery
  - claim: Storage should follow the vendor's recommendations.
    none: The SAN is part of hvlab and has no vendor. docs/internals/san.md describes it.

Processor compatibility:
  - claim: A setting lets a VM migrate to a node with a different processor version.
    tests:
      - tests/coordinator/groups/test_processors.py::test_compatible_vm_migrates_to_older_cpu_and_any_vm_to_newer
  - claim: The VM continues there without a restart.
    tests:
      - tests/live/vms/test_processors.py::test_guest_keeps_its_cpu_features_and_migrates_only_to_compatible_nodes
  - claim: If nodes have different processor versions from one vendor, every VM that will migrate should use the setting.
    tests:
      - tests/coordinator/validation/test_catalogue.py::test_each_fault_gives_expected_verdict_and_message[Validate Same Processor Architecture-newer-Verdict.WARNING-needs processor compatibility]
  - claim: The setting belongs to the VM's processor.
    tests:
      - tests/cli/test_commands.py::test_vm_set_compatible_toggles_processor_compatibility
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[set-processor-compatibility]
  - claim: With the setting, the VM gets only the features common to all of the vendor's virtualization-capable processors.
    tests:
      - tests/coordinator/groups/test_processors.py::test_compatibility_requires_same_vendor_and_all_guest_features
  - claim: The setting does not allow migration between vendors.
    tests:
      - tests/coordinator/groups/test_processors.py::test_live_migration_between_cpu_vendors_is_refused
  - claim: Without the setting, the VM gets all features of its node's processor.
    tests:
      - tests/live/vms/test_processors.py::test_guest_keeps_its_cpu_features_and_migrates_only_to_compatible_nodes
      - tests/coordinator/groups/test_processors.py::test_migration_refusal_names_missing_features_and_node
  - claim: The setting also makes it easier to move a highly available VM, or to restore one on different hardware.
    tests:
      - tests/coordinator/vms/test_saving.py::test_restore_requires_cpu_features_of_saved_guest
      - tests/coordinator/vms/test_saving.py::test_saved_vm_in_compatibility_mode_restores_on_older_cpu
      - tests/coordinator/vms/test_transfers.py::test_import_creates_stopped_vm_with_saved_state_and_processor

Steps for implementing live migration:
  - claim: Performed in order, the steps lead to a live migration.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]
  - claim: All nodes are installed and configured first.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[steps-for-implementing-live-migration]
  - claim: A node has no desktop and is managed remotely, with PowerShell, MMC, Server Manager or remote tools.
    tests:
      - tests/protocol/test_installation.py::test_editions_report_core_clustering_and_full_name
      - tests/cli/test_sconfig.py::test_remote_management_is_enabled_in_the_submenu
  - claim: The management methods can be combined.
    tests:
      - tests/coordinator/membership/io/test_installations.py::test_remote_management_methods_are_toggled_individually
  - claim: The easiest way to use PowerShell is an interactive session on the node.
    tests:
      - tests/windows/pwsh/io/test_base.py::test_remote_sessions_have_their_own_state_and_their_nodes_features
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[steps-for-implementing-live-migration]
  - claim: The guide's PowerShell commands are entered in such a session.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[validate-the-cluster-configuration]
  - claim: The Failover Clustering feature is installed on every server that will join the cluster.
    tests:
      - tests/coordinator/membership/test_installations.py::test_forming_is_refused_until_clustering_feature_is_installed
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[steps-for-implementing-live-migration]
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[install-the-feature]
  - claim: A configuration menu on the node installs the feature.
    tests:
      - tests/cli/test_sconfig.py::test_feature_is_installed_after_confirmation
  - claim: The menu opens automatically when an administrator logs on.
    none: Lab nodes have no logon. hvlab sconfig opens the menu.
  - claim: The menu can also be started as sconfig.cmd.
    tests:
      - tests/cli/test_sconfig.py::test_every_entry_does_something_or_says_why_not
  - claim: Menu option 11 installs the feature after a few prompts.
    tests:
      - tests/cli/test_sconfig.py::test_feature_is_installed_after_confirmation
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[steps-for-implementing-live-migration]
  - claim: The servers are joined into one cluster.
    tests:
      - tests/windows/live/failoverclusters/test_membership.py::test_evicted_node_forms_a_second_cluster
      - tests/live/membership/test_cluster_creation.py::test_an_api_is_enough_to_form_a_cluster_with_its_disks_and_vms
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[create-a-cluster]

Validate the cluster configuration:
  - claim: All validation tests should be run before a cluster is formed.
    tests:
      - tests/coordinator/validation/test_runner.py::test_nodes_are_validated_before_there_is_a_cluster
  - claim: The tests check hardware and software directly and individually, and show how well they would support a cluster.
    tests:
      - tests/live/membership/test_validation.py::test_nodes_are_validated_before_and_after_they_are_a_cluster
      - tests/coordinator/validation/test_catalogue.py::test_every_applicable_node_validation_has_a_fault_case
  - claim: A wizard can run the tests.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[validate-a-configuration]
  - claim: PowerShell can run the tests.
    tests:
      - tests/windows/live/failoverclusters/test_operations.py::test_validation_writes_its_report
  - claim: The cmdlets are in a module that the session imports.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[validate-the-cluster-configuration]
  - claim: The import requires the feature on the session's node.
    tests:
      - tests/windows/pwsh/io/test_base.py::test_remote_sessions_have_their_own_state_and_their_nodes_features
  - claim: Test-Cluster tests the given servers.
    tests:
      - tests/coordinator/validation/test_runner.py::test_nodes_are_validated_before_there_is_a_cluster
  - claim: If one of the servers is in a cluster, all nodes of that cluster are tested.
    tests:
      - tests/coordinator/validation/test_runner.py::test_validating_one_member_validates_all_members

Configure Cluster Shared Volumes:
  - claim: Several nodes can read and write a shared volume at the same time.
    tests:
      - tests/agent/storage/io/test_driver.py::test_direct_write_on_one_node_is_read_directly_on_another
      - tests/agent/storage/csv/io/test_volumes_on_san.py::test_a_direct_write_on_one_node_is_read_on_the_other
  - claim: The nodes coordinate their access, so that the disk stays consistent.
    tests:
      - tests/agent/storage/csv/io/test_random_operations.py::test_acknowledged_writes_survive_random_faults_and_owner_moves
      - tests/rigs/tests/sim/seeds/test_storage_seeds.py::test_storage_seed_passes
  - claim: Every other cluster disk is owned by one node at a time.
    tests:
      - tests/coordinator/storage/disks/test_reconciler.py::test_a_disk_that_all_nodes_see_becomes_available_storage_and_has_one_owner
      - tests/live/storage/test_vm_disk_lab.py::test_dedicated_disk_keeps_acknowledged_writes_across_migration_and_failover
  - claim: A shared volume has the same disk requirements as other clustered disks.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_only_a_clustered_disk_becomes_a_shared_volume
  - claim: All shared volumes are under one folder, ClusterStorage.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_a_volume_is_on_every_node_under_the_same_name_and_epoch
      - tests/agent/storage/csv/io/test_volume_files.py::test_volume_json_reports_owner_and_state
  - claim: New VMs should keep their files under that folder.
    tests:
      - tests/coordinator/storage/volumes/test_placement.py::test_volume_with_most_free_space_is_chosen_and_ties_go_to_first
  - claim: The nodes should be validated first.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[validate-the-cluster-configuration]
  - claim: If the shared volumes' network fails, another network takes over.
    tests:
      - tests/coordinator/networks/test_network_monitor.py::test_csv_traffic_moves_to_another_network_while_one_is_down
      - tests/agent/storage/io/test_driver.py::test_redirected_io_fails_over_to_another_network
  - claim: Shared volumes are enabled once per cluster.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_enabling_shared_volumes_is_idempotent_and_irreversible
  - claim: Enabling them applies to all nodes.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_a_volume_is_on_every_node_under_the_same_name_and_epoch
  - claim: A session that has imported the module can continue; a new session imports it again.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[configure-cluster-shared-volumes]
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]
  - claim: One PowerShell command enables shared volumes.
    tests:
      - tests/live/commands/test_cli.py::test_powershell_commands_of_the_guide_run_as_printed
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[configure-cluster-shared-volumes]
  - claim: In the snap-in, the cluster is selected first if it is not already shown.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[manage-a-cluster]
  - claim: Shared volumes can be enabled in the snap-in.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[enable-shared-volumes]
  - claim: Terms must be accepted before they are enabled.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[enable-shared-volumes]
  - claim: In the snap-in, Cluster Shared Volumes is selected in the tree, and Add storage is under Actions.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[add-storage]
  - claim: A disk is added by choosing from the available disks.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[configure-cluster-shared-volumes]
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[add-storage]
  - claim: The disk then appears among the shared volumes.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[configure-cluster-shared-volumes]
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[add-storage]
  - claim: The root folder is the same on all nodes.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_a_volume_is_on_every_node_under_the_same_name_and_epoch
  - claim: The root folder can be renamed.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_volumes_root_can_be_renamed_only_while_unused
      - tests/console/live/test_coordinators.py::test_root_folder_of_shared_volumes_is_renamed
  - claim: Each volume has its own subfolder.
    tests:
      - tests/agent/storage/csv/io/test_volume_files.py::test_volume_json_reports_owner_and_state
  - claim: The volumes can be listed.
    tests:
      - tests/cli/commands/test_storage.py::test_volumes_are_listed_and_shown_with_how_each_node_reaches_them
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[add-storage]

Set up a virtual machine for live migration:
  - claim: To migrate, a VM must be created on shared storage and be highly available.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[set-up-a-virtual-machine-for-live-migration]
      - tests/coordinator/storage/test_high_availability.py::test_moving_running_local_vm_is_refused
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[create-a-virtual-machine]
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[make-it-highly-available]
  - claim: Its files should be under ClusterStorage from the start.
    tests:
      - tests/coordinator/storage/volumes/test_placement.py::test_volume_with_most_free_space_is_chosen_and_ties_go_to_first
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[create-a-virtual-machine]

Configure cluster networks for live migration:
  - claim: Networks are configured for live migration automatically.
    tests:
      - tests/coordinator/networks/test_networks.py::test_the_default_order_has_each_network_of_the_cluster_once_and_csv_last
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[configure-cluster-networks-for-live-migration]
  - claim: In the snap-in, the VM is selected under Services and applications, and its resource's Properties have a tab Network for live migration.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[order-the-migration-networks]
  - claim: One or more networks can be selected.
    tests:
      - tests/coordinator/networks/test_networks.py::test_configured_order_and_exclusions_are_applied
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[order-the-migration-networks]
  - claim: The networks can be ordered, and a private network should come first.
    tests:
      - tests/cli/commands/test_networks.py::test_order_sends_the_named_networks
      - tests/coordinator/networks/test_network_plans.py::test_warnings_name_a_gateway_a_lone_network_and_role_0
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[order-the-migration-networks]
  - claim: By default, networks without a default gateway come first.
    tests:
      - tests/coordinator/networks/test_networks.py::test_private_networks_come_before_those_with_a_gateway_whatever_their_metric
  - claim: The network that carries shared volume and cluster traffic comes last.
    tests:
      - tests/coordinator/networks/test_networks.py::test_the_default_order_has_each_network_of_the_cluster_once_and_csv_last
  - claim: A migration tries the networks in order.
    tests:
      - tests/agent/migration/io/test_dialer.py::test_streams_stay_on_the_first_network_unless_they_are_to_be_striped
  - claim: If a network does not reach the target, the next one is tried.
    tests:
      - tests/agent/migration/io/test_dialer.py::test_remaining_networks_are_used_when_first_is_unreachable
      - tests/live/networks/test_relay_lab.py::test_migration_follows_link_speed_and_uses_another_network_during_a_cut
  - claim: This continues until one network works or none is left.
    tests:
      - tests/agent/migration/io/test_dialer.py::test_connect_failure_names_every_network
  - claim: The selection applies to all VMs, even if it is made for one.
    tests:
      - tests/coordinator/networks/test_network_plans.py::test_migration_network_order_and_exclusions_take_effect
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[order-the-migration-networks]
  - claim: With more than one network, the order should separate live migration from shared volume traffic.
    tests:
      - tests/coordinator/networks/test_network_plans.py::test_response_shows_order_and_warns_if_csv_shares_first_network
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[order-the-migration-networks]

Initiate a live migration:
  - claim: A live migration can be started from the snap-in or from PowerShell.
    tests:
      - tests/cli/test_commands.py::test_migrate_is_followed_to_its_end_and_prints_the_record
      - tests/live/commands/test_cli.py::test_powershell_commands_of_the_guide_run_as_printed
  - claim: With enough nodes, several VMs can migrate at once.
    tests: &at_once
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]
      - tests/coordinator/test_refusals.py::test_busy_node_refusal_names_blocking_attempt
  - claim: A node takes part in one migration at a time, as source or as target.
    tests:
      - tests/coordinator/migration/test_admission.py::test_no_node_ever_takes_part_in_two_attempts
      - tests/coordinator/migration/test_scheduler.py::test_migration_without_priority_is_refused_if_node_is_busy
  - claim: A four-node cluster can therefore run two migrations at once.
    tests: *at_once
  - claim: PowerShell can start a second migration while the first is in progress.
    tests: *at_once
  - claim: If a migration fails, the VM keeps running on the source without disruption.
    tests:
      - tests/test_scenarios.py::test_scenario_matches_its_expected_log_and_expectations[the-target-dies-in-round-1-and-the-guest-stays]
      - tests/live/networks/test_service.py::test_abort_after_the_pause_keeps_connections_on_the_source
  - claim: The duration depends on the bandwidth between the two nodes.
    tests:
      - tests/live/networks/test_relay_lab.py::test_migration_follows_link_speed_and_uses_another_network_during_a_cut
      - tests/live/migration/test_limits.py::test_migration_rate_is_the_lowest_of_its_limits
  - claim: The duration depends on the load on both nodes.
    tests:
      - tests/test_scenarios.py::test_scenario_matches_its_expected_log_and_expectations[a-migration-waits-for-a-busy-node]
  - claim: The duration depends on how much memory the VM uses.
    tests:
      - tests/lab/bench/experiment/test_theory.py::test_theoretical_time_of_idle_guest_is_memory_over_link_rate
      - tests/agent/forecast/test_prediction.py::test_zero_pages_and_compression_reduce_predicted_time
      - tests/agent/migration/io/test_used_pages.py::test_only_the_memory_in_use_is_sent_and_allocated
  - claim: A session imports the module first if it has not done so.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]
  - claim: One PowerShell command moves a VM, given the names of its cluster, its group and the target.
    tests:
      - tests/live/commands/test_cli.py::test_powershell_commands_of_the_guide_run_as_printed
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]
  - claim: The snap-in lists the VM under its node.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[live-migrate]
  - claim: The VM's context menu in the centre pane starts the live migration.
    tests:
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[live-migrate]
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[cancel-a-live-migration]
  - claim: The target node can be chosen.
    tests:
      - tests/live/commands/test_cli.py::test_a_migration_and_a_drain_move_a_working_vm
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[live-migrate]
  - claim: When the migration completes, the VM runs on the target.
    tests:
      - tests/live/migration/test_migration.py::test_busy_guest_migrates_intact_and_keeps_running
  - claim: The VM's owner then shows the new node.
    tests:
      - tests/live/manual/test_guide.py::test_guide_commands_produce_the_documented_output[initiate-a-live-migration]
      - tests/console/live/test_guide.py::test_guide_step_can_be_completed_with_the_mouse[live-migrate]

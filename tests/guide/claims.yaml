# What the live migration guide of Hyper-V Server 2008 R2 claims, in our words, by its sections and in its order. Each claim has
# the tests that show it here, or a reason why nothing can. docs/reference/guide-claims.md is printed from this: python -m tests.guide

Abstract:
  - claim: Whoever follows the guide sets up networks and gets to a live migration.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]

Using live migration:
  - claim: The product follows Hyper-V Server 2008.
    none: That is its history, and hvlab has another one.
  - claim: It has failover clusters with live migration, for downtime that is planned.
    tests:
      - tests/live/test_cli.py::test_a_migration_and_a_drain_move_a_working_vm
      - tests/test_scenarios.py::test_the_scenario_ends_as_it_promises[a-drain-moves-every-vm-one-after-the-other]
  - claim: The same clusters are there for downtime that nobody planned.
    tests:
      - tests/test_scenarios.py::test_the_scenario_ends_as_it_promises[the-owner-dies-and-its-guests-start-elsewhere]
  - claim: Its steps bring a VM from one node of a cluster to another.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]

Live migration overview:
  - claim: On a failover cluster a VM is highly available, and its clients are interrupted as little as can be.
    tests:
      - tests/test_scenarios.py::test_the_scenario_ends_as_it_promises[a-client-waits-for-a-failover-and-not-longer]
      - tests/live/test_service.py::test_a_failover_takes_the_address_along_and_resets_who_was_connected
  - claim: Live migration needs the Failover Clustering feature on every node.
    tests:
      - tests/coordinator/membership/test_installations.py::test_a_node_without_the_feature_joins_no_cluster_before_it_is_installed
  - claim: And the nodes have to be a cluster.
    tests:
      - tests/coordinator/test_refusals.py::test_nodes_that_are_no_cluster_yet_neither_have_a_vm_nor_move_one
  - claim: A running VM moves without losing a connection.
    tests:
      - tests/live/test_proxied.py::test_clients_stay_through_migrations_and_aborts_and_are_reset_by_a_failover
      - tests/live/test_service.py::test_connections_survive_migrations_and_every_byte_is_heard_once
      - tests/live/test_service.py::test_curl_and_redis_cli_keep_their_connections_through_migrations
  - claim: Nobody notices that it was away.
    tests:
      - tests/test_scenarios.py::test_the_scenario_ends_as_it_promises[a-migration-moves-the-guest-and-nothing-else]
  - claim: It moves to nodes of its own cluster only.
    tests:
      - tests/coordinator/migration/test_admission.py::test_a_migration_is_refused_with_what_is_wrong_and_what_would_be_right
  - claim: Nodes with Hyper-V Server and nodes with Server Core of Windows Server 2008 R2 may form one cluster.
    tests:
      - tests/coordinator/validation/test_catalogue.py::test_hyper_v_server_and_server_core_may_be_mixed
      - tests/live/test_guide.py::test_the_guide_is_played[validate-the-cluster-configuration]
  - claim: VMs migrate between the two.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]
  - claim: The nodes need shared storage.
    tests:
      - tests/coordinator/storage/test_high_availability.py::test_to_move_it_is_refused_with_one_sentence
      - tests/coordinator/storage/test_high_availability.py::test_its_nodes_death_is_its_end_until_the_node_is_back
  - claim: That may be a SAN that speaks iSCSI.
    tests:
      - tests/live/test_san_lab.py::test_a_lab_has_the_volumes_of_its_file_and_each_path_can_be_cut_and_healed
      - tests/san/io/test_conformance.py::test_the_tools_of_libiscsi_see_the_disk
  - claim: Or one that speaks Fibre Channel.
    none: It takes adapters that no laptop has. A node lists those that its machine has.
  - claim: All VMs have their files on the shared storage.
    tests:
      - tests/coordinator/storage/volumes/test_placement.py::test_it_is_the_volume_with_the_most_room_and_of_equals_the_first
      - tests/live/test_guide.py::test_the_guide_is_played[set-up-a-virtual-machine-for-live-migration]
  - claim: One node at a time runs a VM and has its state.
    tests:
      - tests/live/test_safety.py::test_a_vm_runs_in_exactly_one_place_whoever_is_killed_during_its_migration
      - tests/live/test_safety.py::test_guests_of_a_frozen_agent_stop_by_themselves_before_they_start_elsewhere

Network recommendations:
  - claim: Nodes that follow the recommendations have nothing advised against.
    tests:
      - tests/coordinator/validation/test_advice.py::test_against_the_four_adapters_of_the_guide_nothing_is_said
  - claim: Each node should have an adapter only to be managed by.
    tests: &shared
      - tests/coordinator/validation/test_advice.py::test_against_the_four_adapters_of_the_guide_nothing_is_said
      - tests/coordinator/validation/test_advice.py::test_whoever_gives_one_adapter_two_tasks_is_told
  - claim: One of a gigabit only for live migration.
    tests: *shared
  - claim: One of a gigabit for storage traffic, shared volumes among it, and for heartbeats.
    tests: *shared
  - claim: One or more by which clients reach the VMs.
    tests: *shared
  - claim: Nodes should not be managed by an adapter that VMs use.
    tests:
      - tests/coordinator/validation/test_advice.py::test_whoever_gives_one_adapter_two_tasks_is_told
  - claim: Hardware and settings of the nodes should be as alike as they can be.
    tests:
      - tests/coordinator/validation/test_catalogue.py::test_what_is_wrong_is_found_and_said[Validate Service Pack Levels-<lambda>-Verdict.WARNING-kernel is 6.2 on node node2 and 6.1 on node node1]
      - tests/coordinator/validation/test_catalogue.py::test_what_is_wrong_is_found_and_said[Validate Cluster Service and Driver Settings-<lambda>-Verdict.WARNING-dirty pages is software on node node2 and map on node node1]
      - tests/coordinator/validation/test_catalogue.py::test_what_is_wrong_is_found_and_said[Validate Same Processor Architecture-newer-Verdict.WARNING-only with processor compatibility]
  - claim: Pages that are encrypted on a private network make live migration a good deal slower, so they should not be.
    tests:
      - tests/coordinator/validation/test_advice.py::test_encrypted_migrations_are_advised_against
      - tests/coordinator/migration/test_history.py::test_encrypted_migrations_and_others_say_nothing_of_each_other
  - claim: Source and target must be on one subnet.
    tests:
      - tests/coordinator/networks/test_networks.py::test_only_networks_that_both_nodes_are_on_are_tried
  - claim: So the VM keeps its address.
    tests:
      - tests/live/test_service.py::test_connections_survive_migrations_and_every_byte_is_heard_once
  - claim: For storage the vendor's recommendations count.
    none: The SAN is a program of hvlab and has no vendor. docs/concepts/san.md says what it does.

Processor compatibility:
  - claim: A setting lets a VM migrate to a machine with another version of the processor.
    tests:
      - tests/coordinator/groups/test_processors.py::test_a_compatible_vm_goes_to_an_older_processor_and_any_vm_to_a_newer_one
  - claim: It goes on there without a restart.
    tests:
      - tests/live/test_processors.py::test_a_guest_keeps_what_it_was_given_and_goes_only_where_all_of_it_is
  - claim: Where nodes have versions of one maker's processor, each VM that is to migrate should have it.
    tests:
      - tests/coordinator/validation/test_catalogue.py::test_what_is_wrong_is_found_and_said[Validate Same Processor Architecture-newer-Verdict.WARNING-only with processor compatibility]
  - claim: The setting is one of the VM's processor.
    tests:
      - tests/cli/test_commands.py::test_what_a_vm_uses_of_a_processor_is_turned_on_and_off
  - claim: With it the VM has only what all processors of the maker that can run VMs have in common.
    tests:
      - tests/coordinator/groups/test_processors.py::test_a_guest_goes_on_wherever_all_that_it_was_given_is
  - claim: It is no help between makers.
    tests:
      - tests/coordinator/groups/test_processors.py::test_no_running_vm_goes_from_one_maker_to_the_other
  - claim: Without it the VM has all that its node's processor has.
    tests:
      - tests/live/test_processors.py::test_a_guest_keeps_what_it_was_given_and_goes_only_where_all_of_it_is
      - tests/coordinator/groups/test_processors.py::test_a_migration_is_refused_by_the_flags_and_the_node_that_lacks_them
  - claim: It also makes it easier to move a highly available VM, or to restore one on other hardware.
    tests:
      - tests/coordinator/groups/test_saving.py::test_saved_memory_goes_on_only_with_the_processor_that_it_was_given
      - tests/coordinator/groups/test_saving.py::test_that_of_a_compatible_vm_goes_on_with_an_older_one
      - tests/coordinator/groups/test_transfers.py::test_an_import_makes_a_vm_that_is_off_and_goes_on_with_what_it_was_given

Steps for implementing live migration:
  - claim: The steps lead to a live migration in the order in which they stand.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]
  - claim: All nodes are installed and configured first.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[steps-for-implementing-live-migration]
  - claim: A node has no desktop, so one chooses how it is managed from elsewhere (PowerShell, MMC, Server Manager, remote tools).
    tests:
      - tests/protocol/test_installation.py::test_every_edition_knows_its_kind
      - tests/cli/test_sconfig.py::test_a_way_of_management_is_turned_on_in_the_menu_below
  - claim: None of them excludes another.
    tests:
      - tests/coordinator/io/api/handlers/test_installations.py::test_ways_are_turned_on_one_by_one
  - claim: With PowerShell the easiest is an interactive session with the node.
    tests:
      - tests/cli/powershell/test_remoting.py::test_a_node_of_no_cluster_can_be_spoken_with
      - tests/cli/powershell/test_remoting.py::test_a_node_that_lets_no_powershell_in_says_which_entry_does
  - claim: The guide's lines of PowerShell are typed in such a session.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[validate-the-cluster-configuration]
  - claim: Every server that is to be in the cluster gets the Failover Clustering feature.
    tests:
      - tests/coordinator/membership/test_installations.py::test_no_cluster_is_formed_with_such_a_node
      - tests/live/test_guide.py::test_the_guide_is_played[steps-for-implementing-live-migration]
  - claim: A menu on the node installs it.
    tests:
      - tests/cli/test_sconfig.py::test_the_feature_is_installed_after_its_question
  - claim: The menu begins by itself when an administrator logs on.
    none: Nobody logs on to a node of a lab. hvlab sconfig is its console.
  - claim: It is also there as sconfig.cmd.
    tests:
      - tests/cli/test_sconfig.py::test_every_entry_does_something_or_says_why_not
  - claim: Number 11 is the feature, and a few questions later it is installed.
    tests:
      - tests/cli/test_sconfig.py::test_the_feature_is_installed_after_its_question
      - tests/live/test_guide.py::test_the_guide_is_played[steps-for-implementing-live-migration]
  - claim: The servers are made nodes of one cluster.
    tests:
      - tests/cli/powershell/test_forming.py::test_each_is_one_request
      - tests/live/test_forming.py::test_an_api_is_enough_to_form_a_cluster_with_its_disks_and_vms

Validate the cluster configuration:
  - claim: All tests should be run before a cluster is formed.
    tests:
      - tests/coordinator/validation/test_runner.py::test_nodes_are_validated_before_there_is_a_cluster
  - claim: They test hardware and software directly and each by itself, and so tell how well a cluster would do.
    tests:
      - tests/live/test_validation.py::test_nodes_are_validated_before_and_after_they_are_a_cluster
      - tests/coordinator/validation/test_catalogue.py::test_every_test_that_judges_has_something_that_spoils_it
  - claim: A wizard runs them.
    tests:
      - tests/cli/commands/test_validate.py::test_it_tells_what_it_does_and_what_wants_a_look
  - claim: So does PowerShell.
    tests:
      - tests/cli/powershell/test_diagnosing.py::test_the_line_of_the_guide_validates_and_answers_with_the_report
  - claim: The cmdlets are in a module, which the session imports.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[validate-the-cluster-configuration]
  - claim: For that the feature must be installed where the session is.
    tests:
      - tests/cli/powershell/test_remoting.py::test_a_session_has_the_cmdlets_that_its_node_has
  - claim: Test-Cluster tests the servers that it is given.
    tests:
      - tests/coordinator/validation/test_runner.py::test_nodes_are_validated_before_there_is_a_cluster
  - claim: If one of them is in a cluster, all nodes of that are tested.
    tests:
      - tests/coordinator/validation/test_runner.py::test_a_member_brings_all_others_along

Configure Cluster Shared Volumes:
  - claim: Several nodes read and write a shared volume at the same time.
    tests:
      - tests/agent/storage/io/test_driver.py::test_what_one_node_writes_straight_another_reads_straight
      - tests/agent/storage/csv/io/test_volumes_on_san.py::test_a_direct_write_on_one_node_is_read_on_the_other
  - claim: They come to terms about it, so that the disk stays whole.
    tests:
      - tests/agent/storage/csv/io/test_random_operations.py::test_what_was_acknowledged_is_there_whatever_happened
      - tests/lab/simulation/runners/test_storage_seeds.py::test_seeds_keep_every_promise_about_shared_storage
  - claim: Every other disk of the cluster belongs to one node at a time.
    tests:
      - tests/coordinator/storage/disks/test_reconciler.py::test_a_disk_that_all_nodes_see_becomes_available_storage_and_has_one_owner
      - tests/live/test_vm_disk_lab.py::test_it_migrates_fails_over_and_is_given_back_with_all_that_was_acknowledged
  - claim: A shared volume needs of its disk what other clustered disks need.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_only_a_clustered_disk_becomes_a_shared_volume
  - claim: All shared volumes are below one folder, ClusterStorage.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_a_volume_is_on_every_node_under_the_same_name_and_epoch
      - tests/agent/storage/csv/io/test_volume_files.py::test_the_folder_of_a_volume_says_what_it_is
  - claim: New VMs should have their files there.
    tests:
      - tests/coordinator/storage/volumes/test_placement.py::test_it_is_the_volume_with_the_most_room_and_of_equals_the_first
  - claim: The nodes should have been validated before.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[validate-the-cluster-configuration]
  - claim: When the network of the shared volumes is in trouble, another one takes over.
    tests:
      - tests/coordinator/networks/test_network_monitor.py::test_traffic_of_the_cluster_moves_to_another_network_while_one_is_down
      - tests/agent/storage/io/test_driver.py::test_another_network_carries_the_volume_when_one_fails
  - claim: They are enabled once for a cluster.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_shared_volumes_are_enabled_once_and_the_second_time_is_harmless
  - claim: That counts for all of its nodes.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_a_volume_is_on_every_node_under_the_same_name_and_epoch
  - claim: A session that has the module goes on, a new one imports it again.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[configure-cluster-shared-volumes]
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]
  - claim: A line of PowerShell enables them.
    tests:
      - tests/live/test_cli.py::test_the_lines_of_the_guide_run_as_printed
      - tests/live/test_guide.py::test_the_guide_is_played[configure-cluster-shared-volumes]
  - claim: In the snap-in one chooses the cluster first, if it is not shown.
    tests:
      - tests/cli/powershell/test_looking.py::test_what_there_is_not_is_told_in_a_sentence
  - claim: And enables them there.
    tests:
      - tests/cli/commands/test_storage.py::test_enabling_shared_volumes_sets_the_property_of_the_field
  - claim: Before that one accepts terms.
    none: They are the maker's, and hvlab has none.
  - claim: To add a disk one chooses from those that are available.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[configure-cluster-shared-volumes]
  - claim: It is then shown among the shared volumes.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[configure-cluster-shared-volumes]
  - claim: The folder is the same on all nodes.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_a_volume_is_on_every_node_under_the_same_name_and_epoch
  - claim: It can be renamed.
    tests:
      - tests/coordinator/storage/volumes/test_plans.py::test_the_folder_of_all_volumes_is_renamed_before_vms_have_files_there
  - claim: Each volume has a folder of its own in it.
    tests:
      - tests/agent/storage/csv/io/test_volume_files.py::test_the_folder_of_a_volume_says_what_it_is
  - claim: The volumes are listed.
    tests:
      - tests/cli/commands/test_storage.py::test_volumes_are_listed_and_shown_with_how_each_node_reaches_them

Set up a virtual machine for live migration:
  - claim: To migrate, a VM has to be created, on shared storage, and highly available.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[set-up-a-virtual-machine-for-live-migration]
      - tests/coordinator/storage/test_high_availability.py::test_to_move_it_is_refused_with_one_sentence
  - claim: Its files should be below ClusterStorage from the beginning.
    tests:
      - tests/coordinator/storage/volumes/test_placement.py::test_it_is_the_volume_with_the_most_room_and_of_equals_the_first

Configure cluster networks for live migration:
  - claim: Networks are ready for live migration without anybody's doing.
    tests:
      - tests/coordinator/networks/test_networks.py::test_the_default_order_has_each_network_of_the_cluster_once_and_csv_last
      - tests/live/test_guide.py::test_the_guide_is_played[configure-cluster-networks-for-live-migration]
  - claim: One can choose one or more of them.
    tests:
      - tests/coordinator/networks/test_networks.py::test_an_order_that_was_set_is_kept_and_what_is_excluded_is_left_out
  - claim: And put them into an order, in which a private network should be first.
    tests:
      - tests/cli/commands/test_networks.py::test_order_sets_what_is_named
      - tests/coordinator/networks/test_network_plans.py::test_warnings_name_a_gateway_a_lone_network_and_role_0
  - claim: Without a choice, networks without a default gateway come first.
    tests:
      - tests/coordinator/networks/test_networks.py::test_private_networks_come_before_those_with_a_gateway_whatever_their_metric
  - claim: What carries shared volumes and the cluster's own traffic comes last.
    tests:
      - tests/coordinator/networks/test_networks.py::test_the_default_order_has_each_network_of_the_cluster_once_and_csv_last
  - claim: A migration tries the networks in their order.
    tests:
      - tests/agent/migration/io/test_dialer.py::test_streams_stay_on_the_first_network_unless_they_are_to_be_striped
  - claim: If one does not lead to the target the next is tried.
    tests:
      - tests/agent/migration/io/test_dialer.py::test_the_next_network_carries_all_where_the_first_is_dead
      - tests/live/test_relay_lab.py::test_a_migration_takes_as_long_as_its_network_says_and_another_one_while_that_is_cut
  - claim: Until one does, or none is left.
    tests:
      - tests/agent/migration/io/test_dialer.py::test_where_nobody_answers_every_network_is_named
  - claim: The choice counts for all VMs, also if it is made for one.
    tests:
      - tests/coordinator/networks/test_network_plans.py::test_one_order_counts_for_the_next_migration_of_any_vm
  - claim: With more than one network the order should keep live migration and shared volumes apart.
    tests:
      - tests/coordinator/networks/test_network_plans.py::test_the_answer_tells_the_order_and_warns_where_csv_shares_it

Initiate a live migration:
  - claim: The snap-in or PowerShell begins one.
    tests:
      - tests/cli/test_commands.py::test_migrate_is_followed_to_its_end_and_prints_the_record
      - tests/cli/powershell/test_moving.py::test_both_lines_of_the_guide_run_as_printed
  - claim: With enough nodes several VMs migrate at once.
    tests: &at_once
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]
      - tests/coordinator/test_refusals.py::test_a_busy_node_is_refused_with_the_attempt_that_keeps_it_busy
  - claim: A node takes part in one migration at a time, as source or as target.
    tests:
      - tests/coordinator/migration/test_admission.py::test_no_node_ever_takes_part_in_two_attempts
      - tests/coordinator/migration/test_scheduler.py::test_without_a_priority_a_busy_node_is_a_refusal_as_in_2008_r2
  - claim: So four nodes have two at once.
    tests: *at_once
  - claim: From PowerShell one can begin a second while the first is under way.
    tests: *at_once
  - claim: If a migration fails, the VM goes on where it was and is not disturbed.
    tests:
      - tests/test_scenarios.py::test_the_scenario_ends_as_it_promises[the-target-dies-in-round-1-and-the-guest-stays]
      - tests/live/test_service.py::test_an_attempt_that_is_aborted_after_the_pause_leaves_the_connections_where_they_were
  - claim: How long it takes depends on what the network between the two nodes can carry.
    tests:
      - tests/live/test_relay_lab.py::test_a_migration_takes_as_long_as_its_network_says_and_another_one_while_that_is_cut
      - tests/live/test_limits.py::test_a_migration_is_as_fast_as_the_least_of_its_limits
  - claim: On how busy both nodes are.
    tests:
      - tests/test_scenarios.py::test_the_scenario_ends_as_it_promises[a-migration-waits-for-a-busy-node]
  - claim: And on the memory that the VM uses.
    tests:
      - tests/lab/bench/migration/test_emulated.py::test_an_idle_guest_takes_its_memory_by_the_wire
      - tests/agent/forecast/test_prediction.py::test_zero_pages_and_compression_shorten_it
  - claim: A session that does not have the module yet imports it first.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]
  - claim: One line of PowerShell moves a VM, by the names of its cluster, its group and the target.
    tests:
      - tests/cli/powershell/test_moving.py::test_both_lines_of_the_guide_run_as_printed
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]
  - claim: In the snap-in one finds the VM under its node.
    tests:
      - tests/cli/powershell/test_looking.py::test_an_object_in_the_pipeline_says_of_what
  - claim: And chooses the node that it is to go to.
    tests:
      - tests/live/test_cli.py::test_a_migration_and_a_drain_move_a_working_vm
  - claim: When the migration is complete the VM runs there.
    tests:
      - tests/live/test_migration.py::test_a_busy_guest_moves_without_losing_a_byte_and_goes_on_where_it_was
  - claim: One sees it by the owner, which is the new node.
    tests:
      - tests/live/test_guide.py::test_the_guide_is_played[initiate-a-live-migration]

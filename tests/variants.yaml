# The tests that CI leaves to `make test-all`, by file. Each repeats a test that CI does run, with another seed,
# fabric or way of installing. `*` and `?` are wildcards, the last matching pattern decides, and `!` keeps a test in CI.
#
# Never list a regression test, a simulated mutant, a version of a stored format, or the only live test of a feature, fault, fabric or client.

# Most of the seeds. The checks of their coverage need all of them.
tests/test_seeds.py:
  - test_no_seed_violates_an_invariant[*]
  - "!test_no_seed_violates_an_invariant[400-449]"
  - "!test_no_seed_violates_an_invariant[0-4]"
  - test_every_seed_has_enough_faults_*
  - test_every_fault_took_effect_*
  - test_seed_passes_with_enough_routes_*
  - "!test_seed_passes_with_enough_routes_*[400]"
  - "!test_seed_passes_with_enough_routes_*[4?5]"
  - test_seed_is_deterministic_under_every_python_hash_seed[long]
tests/rigs/tests/sim/seeds/test_storage_seeds.py:
  - test_storage_seed_passes[??]
  - "!test_storage_seed_passes[1?]"
  - test_storage_seeds_cover_all_faults_and_probes

# Each quorum mode and each size of cluster occurs in CI, but not each pair of them.
tests/rigs/tests/sim/partitions/test_partitions.py:
  - test_only_the_side_with_quorum_*
  - "!test_only_the_side_with_quorum_*[*-NodeMajority]"
  - "!test_only_the_side_with_quorum_*[4-NodeAnd*]"
  - "!test_only_the_side_with_quorum_*[5-DiskOnly]"

# Each fault runs live under the flawed script. The judge gets the mended scripts' stored runs in `make test`.
tests/windows/rehearsal/live/test_pairs.py:
  - test_only_the_flawed_script_has_a_finding[mended-*]
  - test_only_the_flawed_script_has_a_finding[flawed-stop-without-finally]

# `make mutants` runs all of these. Every rule of the checker also meets a violating record in `make test`.
tests/live/faults/test_process_mutants.py:
  - test_ordinary_test_*
  - "!test_ordinary_test_catches_the_mutant[I1-*]"
  - "!test_ordinary_test_catches_the_mutant[I3-*]"
  - "!test_ordinary_test_catches_the_mutant[I4-*]"
  - "!test_ordinary_test_catches_the_mutant[I5-*]"
  - "!test_ordinary_test_catches_the_mutant[I9-*]"
  - "!test_ordinary_test_catches_the_mutant[I19-*]"

# Bugs from other trackers measure the checker. CI runs the mutants above instead.
tests/live/faults/test_tracker_mutants.py:
  - "*"

# `make console-commands` and `make help-examples` run these too.
tests/console/live/test_shown_commands.py:
  - "*"
  - "!test_every_command_of_the_console_is_run_here"
  - "!test_vm_is_created_started_migrated_and_checkpointed"
tests/live/manual/test_help_examples.py:
  - test_examples_work[*]

# CI opens each kind of stored data in a live lab as its first and its last release wrote it, which covers every version of
# each format. tests/compatibility/test_stored.py reads the files of all releases in `make test`.
tests/compatibility/live/test_stored_in_lab.py:
  - "*[????????]"
  - "*[????????-tree]"
  - "!*[78223b3b*]"
  - "!test_export_with_checkpoints_*[16d3948d-tree]"
  - "!test_host_folder_*[c04dfc88]"
  - "!test_2022_lab_*[16d3948d]"
  - "!test_etcd_store_*[16d3948d]"
  - "!test_interrupted_experiment_*[16d3948d]"
  - "!test_strict_lab_*[f417ab1f]"
  - "!test_lab_with_active_faults_*[0ae2bef6]"
  - "!test_saved_*[0ae2bef6]"
tests/compatibility/live/test_stored_runs.py:
  - "*"
  - "!*[1795d60e]"
  - "!*[78223b3b]"
tests/compatibility/live/test_edited_lab.py:
  - "*[50d5ecb5]"
  - "*[2b6b616a]"
  - "!test_files_and_the_checkpoint_*[50d5ecb5]"

# Other places for a user's package of the same name.
tests/live/installation/test_packaging.py:
  - test_command_and_its_children_ignore_user_packages[wheel-*-package]
  - test_pytest_run_gets_a_lab_and_the_user_packages[wheel-*]
  - "!test_pytest_run_gets_a_lab_and_the_user_packages[wheel-cwd-package]"
  - "!test_pytest_run_gets_a_lab_and_the_user_packages[wheel-site-packages-module]"
  - "*[editable-*]"
  - test_install_and_uninstall_leave_the_other_project_intact[hvlab]

# Further names and scenarios, and second fabrics.
tests/live/commands/test_awkward_names.py:
  - test_commands_act_on_the_named_object_and_print_its_name[longest]
tests/live/faults/test_scripts.py:
  - test_netns_run_reaches_the_same_state_as_the_simulation[the-link-dies-*]
  - test_live_run_reaches_the_same_state_as_the_simulation[the-owner-dies-*]
  - test_live_run_reaches_the_same_state_as_the_simulation[a-target-that-dies-*]
tests/live/membership/test_patching.py:
  - "*[share]"
  - "*[etcd]"
tests/live/faults/test_play.py:
  - test_interrupting_a_scenario_leaves_nothing_behind[loopback]
tests/live/migration/test_repeated_migration.py:
  - "*[100]"
tests/live/linux/test_linux_traces.py:
  - test_migration_ends_the_recording_and_is_intact[compare]
tests/live/migration/test_post_copy.py:
  - test_post_copy_resumes_over_the_next_network_after_a_cut[off-None]
tests/agent/migration/io/test_reconnect.py:
  - test_interrupted_round_resumes_from_received_pages[*-two networks]
  - "!test_interrupted_round_resumes_from_received_pages[sent-two networks]"

# CI runs the README, the live migration guide and these pages. Each subject of another page has tests of its own.
tests/live/manual/test_doc_commands.py:
  - test_examples_print_what_the_page_shows_and_leave_no_lab[docs/*]
  - "!*[docs/tutorial/first-cluster.md]"
  - "!*[docs/how-to/break-a-cluster.md]"
  - "!*[docs/how-to/measure-and-compare.md]"

# A second fabric for Linux guests, whose access over netns has its own tests.
tests/live/networks/test_adapters.py:
  - test_linux_guests_reach_each_other_only_on_one_switch_and_vlan[netns]
  - test_service_is_silent_on_a_vlan_also_after_a_migration[loopback]

# Further releases and names.
tests/windows/live/powershell/test_signatures.py:
  - test_modules_compile_and_list_their_objects_in_every_strict_release[201?]
tests/windows/live/powershell/test_cmdlet_names.py:
  - test_awkward_name_gives_the_results_of_a_plain_one[longest]

# Each of Ansible's two connections runs one of the two plays.
tests/windows/live/remoting/test_ansible.py:
  - test_play_restarts_a_node_and_its_guest_never_stops[*-winrm]
  - test_basic_modules_give_the_results_of_windows[psrp-*]

# The same example tests run on loopback.
tests/live/manual/test_failure_examples.py:
  - test_examples_pass[netns]

# Further places of a gap.
tests/windows/rehearsal/live/test_command.py:
  - test_gap_removes_no_finding_of_a_strict_rehearsal[*]
  - "!test_gap_removes_no_finding_of_a_strict_rehearsal[before]"
  - "!test_gap_removes_no_finding_of_a_strict_rehearsal[catch]"

# The same example project, with another setting of PostgreSQL, and with a replica.
tests/live/manual/test_postgres_example.py:
  - "*[rows_are_lost_without_fsync]"
  - "*[promoted_replica_lacks_*]"

# A second example project with Linux guests.
tests/live/manual/test_redis_example.py:
  - "*"

# The same copy of Linux guests, on another fabric.
tests/live/kept_labs/test_kept_labs.py:
  - "*[netns]"

# The same clients, beside the VMs of another fabric, and in the workers of pytest-xdist.
tests/live/linux/test_named_clients.py:
  - "*[netns]"
  - "*[workers]"

# The same calls, through the forwarders of another fabric.
tests/live/linux/test_linux_addresses.py:
  - "*[netns]"

# The VM switch applies these faults alike on both fabrics. `make test` checks its delays and rates in virtual time.
tests/live/linux/test_linux_link_faults.py:
  - "*[netns]"
  - test_delay_and_rate_*
  - test_fault_outlasts_a_rename_*
  - test_whole_link_cut_leaves_*

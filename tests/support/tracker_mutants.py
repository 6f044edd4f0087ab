"""Bugs that other cluster managers have had, as mutants of hvlab's processes.

They were chosen without regard to the checker's rules. `process_mutants.plant` plants them.
"""

from dataclasses import replace

from tests.support.process_mutants import mutant_of

# ---- Placement


@mutant_of("coordinator.groups.placement")
def start_on_the_last_node_despite_anti_affinity(placement):
    """A stopped VM starts where it last ran, even beside a VM that a hard rule keeps it from.

    CloudStack: https://github.com/apache/cloudstack/issues/7202
    """
    initialise = placement.Candidates.__init__

    def mutated(self, state, vm, arrival, **options):
        initialise(self, state, vm, arrival, **options)
        if arrival is placement.Arrival.START:
            self.need.barred_nodes.pop(vm.owner, None)

    placement.Candidates.__init__ = mutated


@mutant_of("coordinator.groups.capacity")
def count_no_memory_for_starting_vms(capacity):
    """VMs that start in parallel on one node get more memory than the node has.

    CloudStack: https://github.com/apache/cloudstack/pull/847
    """
    unowned_bytes = capacity.unowned_bytes

    def mutated(state, node):
        agent = state.agents.by_node(node)
        starting = [
            vm
            for vm in state.cache.vms.values()
            if agent and vm.live and vm.owner == node and not agent.is_online(vm.name, vm.epoch)
        ]
        return unowned_bytes(state, node) + sum(vm.held_bytes for vm in starting)

    capacity.unowned_bytes = mutated


# ---- Configuration


@mutant_of("coordinator.vms.checkpoints.configuration")
def lose_the_settings_in_a_revert(configuration):
    """A checkpoint holds only the processor count, so applying it resets the other settings.

    CloudStack: https://github.com/apache/cloudstack/issues/13153
    """
    held_settings = configuration.held_settings

    def mutated(vm):
        return tuple(pair for pair in held_settings(vm) if pair[0] == "processor_count")

    configuration.held_settings = mutated


@mutant_of("coordinator.vms.live_changes")
def accept_a_limit_without_applying_it(live_changes):
    """A change to a running VM succeeds, but does not reach its guest. Here it is a CPU limit.

    LXD, from which Incus was forked: https://github.com/canonical/lxd/issues/7961
    """
    write_change = live_changes.write_change

    def mutated(state, old, new, summary):
        return write_change(state, replace(old, settings=new.settings), new, summary)

    live_changes.write_change = mutated


# ---- Storage


@mutant_of("coordinator.vms.checkpoints.plans")
def delete_the_parents_of_a_checkpoint(plans):
    """Deleting the latest checkpoint deletes the earlier ones of its chain too.

    CloudStack: https://github.com/apache/cloudstack/issues/9446
    """
    make_job = plans.DeleteCheckpointsPlan.job

    def mutated(self, state, vm, blank):
        job = make_job(self, state, vm, blank)
        if isinstance(job, plans.Declined):
            return job
        tree = vm.checkpoints.tree
        chain = [one.id for one in tree.checkpoints if set(job.ids) & set(tree.subtree(one.id))]
        return replace(job, ids=tuple(chain))

    plans.DeleteCheckpointsPlan.job = mutated


@mutant_of("coordinator.storage.vm.move_cleanup")
def leave_the_old_disks_after_a_storage_move(move_cleanup):
    """The virtual disks of a VM that has moved to another volume also stay on the old one.

    CloudStack: https://github.com/apache/cloudstack/issues/6482
    """
    move_cleanup.own_paths = lambda folder, *_: move_cleanup.with_fixed_paths(folder, [])


# ---- Networks


@mutant_of("coordinator.networks.mac_addresses")
def give_a_copy_the_mac_address_of_its_original(mac_addresses):
    """A VM that is made from another gets that VM's dynamic MAC address.

    Harvester: https://github.com/harvester/harvester/issues/9798
    """
    free = mac_addresses._free

    def mutated(state, node, spec):
        for other in state.cache.vms.values():
            if other.spec.seed == spec.seed:  # a copy has the seed of its original
                yield from filter(None, mac_addresses.macs_of(other.spec))
        yield from free(state, node, spec)

    mac_addresses._free = mutated


@mutant_of("coordinator.migration.protected_networks")
def stay_on_a_node_whose_uplink_is_down(protected_networks):
    """A VM whose switch has lost its link is not migrated to a node that has one.

    KubeVirt: https://github.com/kubevirt/kubevirt/issues/9586
    """
    protected_networks.ProtectedNetworks.tick = lambda _self: None


# ---- Recovery


@mutant_of("coordinator.groups.ownership")
def forget_the_failovers_of_a_placed_group(ownership):
    """The count of failovers is lost on the way to the next node, so its limit is never reached.

    Nomad: https://github.com/hashicorp/nomad/issues/20462
    """
    mark_placed = ownership.mark_placed
    ownership.mark_placed = lambda state, group: replace(mark_placed(state, group), failovers=0)


@mutant_of("coordinator.vms.reconciler")
def leave_a_vm_waiting_after_a_node_resumes(reconciler):
    """A VM that found no node during maintenance is not placed again when the maintenance ends.

    Nomad: https://github.com/hashicorp/nomad/issues/1104
    """
    from protocol.names import NodeState

    restart_if_due = reconciler.VmReconciler._restart_if_due
    given_up = set()

    def mutated(self, row):
        state = self._context.state
        if row.waiting and NodeState.PAUSED in map(state.node_state, state.cache.nodes):
            given_up.add((row.name, row.epoch))
        if (row.name, row.epoch) not in given_up:
            restart_if_due(self, row)

    reconciler.VmReconciler._restart_if_due = mutated

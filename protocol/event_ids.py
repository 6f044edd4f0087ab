"""The ids of the cluster's events. `coordinator/eventlog/` has their levels and texts."""

import enum


@enum.unique
class EventId(enum.IntEnum):
    """Ids from 9000 to 9999 are hvlab's own, and the others are Windows'. All are public.

    `make docs` copies each docstring to docs/reference/events.md, to which its links are relative.
    """

    NODE_ADDED = 1007
    """A node was added to the cluster, beside 9002."""

    NODE_EVICTED = 1011
    """A node was evicted and no longer has a vote."""

    DISK_MISSING = 1034
    """A node cannot find a clustered disk."""

    DISK_UNREADABLE = 1035
    """A disk's content is corrupt and cannot be mounted."""

    RESERVATION_LOST = 1038
    """A node lost write access to a disk: its registration or the reservation was preempted."""

    CLUSTER_FORMED = 1061
    """The cluster was formed. Includes the result of the nodes' last validation."""

    NODE_JOINED = 1062
    """A node joined the active membership."""

    RESOURCE_FAILED = 1069
    """A resource failed, or was lost with its node."""

    INTERFACE_UP = 1125
    """An interface is up again."""

    INTERFACE_UNREACHABLE = 1126
    """An interface is unreachable from at least one other node, and the fault cannot be located."""

    INTERFACE_FAILED = 1127
    """An interface failed: no node can reach it, but the others can reach each other."""

    NETWORK_UP = 1128
    """A network is up again."""

    NETWORK_PARTITIONED = 1129
    """A network is partitioned, and no single interface is the cause."""

    NETWORK_DOWN = 1130
    """A network is down: no two nodes can communicate over it."""

    NODE_REMOVED = 1135
    """A node was removed from the active membership."""

    GROUP_NOT_DRAINED = 1137
    """A drain could not move a group. One event for each of the first 100 groups, before 1677."""

    RESOURCE_HOST_HUNG = 1146
    """The host process of a hung resource was terminated and is restarting."""

    GROUP_FAILING_OVER = 1153
    """A group is failing over because it has used up its restarts on this node."""

    GROUP_FAILING_BACK = 1154
    """A group is failing back, to a preferred owner or to a node that was drained."""

    GROUP_ADDED = 1158
    """A group was added to the cluster, beside 9030 or 9114."""

    GROUP_REMOVED = 1159
    """A group was removed from the cluster, beside 9031."""

    QUORUM_LOST = 1177
    """[Quorum is lost](../concepts/quorum.md#without-quorum). Decisions are blocked, and nodes
    without a lease stop their guests. Logged once, while the loss lasts. Before 2016 also, with
    its name, for a node that is removed in a minority but still reaches the coordinator.
    """

    GROUP_COMING_ONLINE = 1200
    """A group is coming online."""

    GROUP_ONLINE = 1201
    """A group is online."""

    GROUP_GOING_OFFLINE = 1203
    """A group is going offline."""

    GROUP_OFFLINE = 1204
    """A group is offline."""

    GROUP_NOT_PLACED = 1205
    """A group cannot be brought online. A wait that is part of a normal start or failover logs 9045
    instead.
    """

    RESOURCE_DEADLOCKED = 1230
    """A resource did not respond within its DeadlockTimeout."""

    GROUP_PREEMPTED = 1251
    """A group was [pre-empted](failover.md#pre-emption) by one of a higher priority."""

    GROUP_FAILED = 1254
    """A group exceeded its failover threshold or cannot come online, and stays failed."""

    PROTECTED_NETWORK_DOWN = 1255
    """A [protected network](../concepts/networks.md#protected-networks) of a VM has lost its link.
    """

    RELEASES_MIXED = 1548
    """A node shares the cluster with one of another release, as in a rolling upgrade."""

    DISK_WITNESS_UNREACHABLE = 1557
    """A node cannot read or write the disk witness, or could not update the database copy on it."""

    WITNESS_FAILED = 1558
    """The witness lost its holder, and another node is trying to acquire it. Not logged if an
    operator stopped the holder.
    """

    WITNESS_REJECTED = 1559
    """A witness was refused because it would be on a cluster node or a shared volume."""

    STORE_IS_STALE = 1561
    """The store is older than the state on the nodes or the witness, so decisions wait until all
    nodes have reported. Also logged when a restore from the disk witness waits for the nodes, or
    the copy is unusable.
    """

    SHARE_WITNESS_UNREACHABLE = 1562
    """A node cannot reach the file share witness."""

    SHARE_WITNESS_FAILED = 1563
    """The file share witness cannot come online, after 1564."""

    SHARE_WITNESS_NOT_ARBITRATED = 1564
    """No member can reach the file share witness to acquire it. Logged once, until one has acquired
    it.
    """

    CONTACT_REGAINED = 1592
    """The connection to a member was lost and has been restored."""

    FUNCTIONAL_LEVEL_UPDATED = 1594
    """The cluster's functional level was updated."""

    AFFINITY_CONFLICT = 1639
    """A group cannot come online because of an anti-affinity conflict."""

    GROUP_MOVING = 1641
    """A group is moving to another node."""

    CLOUD_WITNESS_UNREACHABLE = 1658
    """A node cannot reach the cloud witness."""

    FUNCTIONAL_LEVEL_NOT_UPDATED = 1664
    """The functional level was not updated: a node is down, or not upgraded."""

    NODE_QUARANTINED = 1672
    """A node dropped out QuarantineThreshold times within an hour, and is quarantined."""

    NODE_ISOLATED = 1673
    """A node dropped out while it hosted VMs, and is isolated."""

    JOIN_REFUSED = 1675
    """A quarantined node may not join."""

    JOIN_POSTPONED = 1676
    """The same as 1675, as Windows logs it on that node."""

    DRAIN_FAILED = 1677
    """A drain ended with groups that could not be moved, or because its node was removed."""

    ISOLATION_ENDED = 1680
    """A node is no longer isolated: no VM waits for it."""

    VM_UNMONITORED = 1681
    """A VM on an isolated node is unmonitored, and its resiliency period has begun."""

    VM_MONITORED_AGAIN = 1682
    """An unmonitored VM continues on its node, or no longer waits for it. The message says why."""

    NODE_OVERLOADED = 1808
    """Node fairness moves VMs off a node whose memory use is above the limit."""

    VOLUME_PAUSED = 5120
    """A node's I/O to a shared volume is paused because the owner is unreachable."""

    VOLUME_REDIRECTED = 5121
    """A node can reach a shared volume only through its owner."""

    VOLUME_ROOT_FAILED = 5122
    """A node could not create the root folder of the shared volumes."""

    VOLUME_ROOT_RENAMED = 5123
    """A node already had a folder with that name, which was renamed."""

    VOLUME_REMOVED = 5133
    """A shared volume was returned to Available Storage."""

    REDIRECTION_TURNED_ON = 5136
    """An operator turned on redirected access for a volume."""

    VOLUME_UNREACHABLE = 5142
    """A node cannot reach a shared volume at all."""

    VOLUME_FAILED = 5150
    """A shared volume cannot come online on a node."""

    VOLUME_LOST = 5157
    """A node's I/O to a shared volume is paused because the volume lost its owner or its storage.
    From 2016, before 5142.
    """

    FORCED_CLUSTER_MET = 5396
    """From 2012 R2: a node that kept running outside a forced cluster has met it, and restarts to
    join. Not logged if it has turned its guests off in the meantime.
    """

    SERVICE_STOPPED = 7024
    """Before 2016: a node's cluster service has [stopped for lack of
    quorum](../concepts/quorum.md#without-quorum).
    """

    LEADER_ELECTED = 9001
    """A coordinator became the leader in a new term."""

    NODE_CONFIGURED = 9002
    """A node was added to the cluster. Includes the result of its last validation."""

    NODES_VALIDATED = 9003
    """A validation finished. Includes the result and the report's name."""

    CLUSTERING_INSTALLED = 9004
    """The Failover Clustering feature was installed on a node, or removed."""

    CLUSTER_REMOVED = 9005
    """A cluster was removed."""

    QUORUM_CHANGED = 9010
    """The quorum mode or witness was changed."""

    WITNESS_RECOMMENDED = 9011
    """The cluster has an even number of nodes and no witness."""

    WITNESS_ACQUIRED = 9012
    """A node acquired the witness and its vote."""

    NODE_WEIGHT_SET = 9013
    """A node's NodeWeight was set."""

    VOTES_ADJUSTED = 9014
    """Dynamic quorum adjusted the votes (from 2012)."""

    QUORUM_FORCED = 9015
    """An operator forced the cluster to run without quorum."""

    FORCED_QUORUM_ENDED = 9016
    """A forced cluster has regained quorum."""

    DATABASE_RESTORED = 9017
    """The cluster database was restored from the copy on the disk witness."""

    NODE_PAUSED = 9020
    """A node was paused, or is being drained."""

    NODE_RESUMED = 9021
    """A node was resumed."""

    NODE_STOPPED = 9022
    """An operator stopped a node."""

    NODE_STARTED = 9023
    """An operator started a node."""

    NODE_LEFT = 9024
    """A node left the active membership on request, or while the cluster was stopped."""

    DRAIN_COMPLETED = 9025
    """A drain completed."""

    GROUP_CREATED = 9030
    """A group was created with a new VM."""

    GROUP_DELETED = 9031
    """A group was deleted, with its VM or to remove the VM's role."""

    GROUP_CONFIGURED = 9032
    """The settings of a group, resource or VM were changed."""

    GROUP_RETRIED = 9033
    """A failed group is being retried."""

    SAVE_COMPLETED = 9034
    """A VM was saved and will resume from its saved state."""

    SAVE_FAILED = 9035
    """A VM could not be saved. It keeps running, is turned off instead, or lost its memory with its
    node.
    """

    SAVED_STATE_RESTORED = 9036
    """A VM resumed from its saved state."""

    SAVED_STATE_DISCARDED = 9037
    """An operator discarded a VM's saved state, or evicted the node that held it."""

    TRANSFER_PROGRESSED = 9038
    """An export or import started or completed."""

    TRANSFER_FAILED = 9039
    """An export or import failed or was cancelled. Such an import leaves nothing behind."""

    MIGRATION_CANCELLED = 9040
    """A live migration was cancelled."""

    MIGRATION_QUEUED = 9041
    """A live migration is queued. Includes what it is waiting for."""

    MIGRATION_LOST_GUEST = 9042
    """Instead of 20415: a live migration was committed, but the guest was lost before it ended, for
    example with its target.
    """

    MIGRATION_MEMORY_DIFFERS = 9043
    """Instead of 20415: the [memory check](migrations.md#comparing-the-memory) found a difference
    after the commit.
    """

    GROUP_WAITING = 9045
    """A group waits for a volume that is failing over, for a preferred owner, for quorum, for a
    node to be Up, for the end of a migration, for a group set, or because of pre-emption. After 30
    s without its volume, 1205 follows.
    """

    NETWORK_SET = 9050
    """An operator set a network's role, metric or migration rate."""

    MIGRATION_NETWORKS_SET = 9051
    """An operator set the networks for live migration."""

    NODE_RATE_LIMIT_SET = 9052
    """An operator set a node's migration rate."""

    DISK_ADDED = 9060
    """A disk was added to Available Storage."""

    DISK_REMOVED = 9061
    """A disk was removed from the cluster."""

    DISK_PENDING = 9062
    """A disk is coming online on a node at a new epoch."""

    DISK_ONLINE = 9063
    """A disk is online."""

    DISK_MOVING = 9064
    """A disk is being released by its owner."""

    DISK_FENCED = 9065
    """Departed nodes were fenced: their keys were removed from a disk."""

    DISK_OWNER_LOST = 9066
    """A disk has no owner because the owner's node was lost."""

    DISK_OWNER_GAVE_UP = 9067
    """A node gave up a disk that it could no longer serve."""

    VOLUMES_ENABLED = 9068
    """Cluster Shared Volumes were enabled."""

    VOLUME_ADDED = 9069
    """A disk became a shared volume."""

    VOLUME_RENAMED = 9070
    """A shared volume was renamed."""

    REDIRECTION_TURNED_OFF = 9071
    """Redirected access was turned off."""

    MAINTENANCE_SET = 9072
    """Maintenance mode was turned on or off."""

    VOLUME_DIRECT = 9073
    """A node has direct access to a shared volume again."""

    FILES_REMOVED = 9074
    """The files of a deleted VM were removed from a shared volume. It names any other files that
    stay in its folder.
    """

    FENCING_OVERRIDDEN = 9075
    """Fencing was skipped: an operator confirmed that the unfenced nodes are powered off."""

    DISK_REQUEST_REFUSED = 9076
    """A node refused a disk request from a guest that is paused for a migration."""

    DISK_JOINED_GROUP = 9077
    """A disk of Available Storage was assigned to a VM's group."""

    DISK_LEFT_GROUP = 9078
    """The disk of a deleted VM returned to Available Storage."""

    STORAGE_MOVING = 9080
    """A storage move started."""

    STORAGE_MOVED = 9081
    """A storage move was committed."""

    STORAGE_MOVE_FAILED = 9082
    """A storage move failed. The files stay on the source volume."""

    STORAGE_MOVE_CANCELLED = 9083
    """An operator cancelled a storage move."""

    MOVED_FILES_REMOVED = 9084
    """The files left behind by a storage move were removed. It names any other files that stay in
    the folder.
    """

    WITNESS_DISK_ASSIGNED = 9090
    """A SAN disk became the disk witness."""

    WITNESS_DISK_RELEASED = 9091
    """A disk is no longer the witness and returned to Available Storage."""

    OUT_OF_SPACE = 9095
    """The store, or the disk of the coordinator's state folder, is full. A full store logs this
    once it has space again; `since` is when it filled up.
    """

    SPACE_AVAILABLE = 9096
    """The store or the disk has free space again."""

    PLAN_FAILED = 9097
    """An operation failed because of a bug in the coordinator, which keeps running. Its log has the
    traceback.
    """

    VM_CREATED = 9110
    """A VM was created without a cluster role."""

    VM_DELETED = 9111
    """A VM without a cluster role was deleted."""

    VM_RENAMED = 9112
    """A VM was renamed."""

    VHD_CHANGED = 9113
    """A virtual disk was created, attached, detached, resized, merged or deleted, or its file was
    removed.
    """

    ROLE_ADDED = 9114
    """A VM was made highly available."""

    VHD_JOB_STARTED = 9115
    """A node began a job on a virtual disk, or took over that of a failed node."""

    VHD_JOB_FAILED = 9116
    """A job on a virtual disk failed."""

    FAILBACK_COMPLETED = 9130
    """The groups of a drained node have returned to it."""

    FAILBACK_FAILED = 9131
    """Some groups could not return to a node that was resumed with failback."""

    CLUSTER_STOPPED = 9132
    """An operator stopped the cluster."""

    CLUSTER_STARTED = 9133
    """An operator started the cluster."""

    CORE_GROUP_MOVED = 9134
    """The Cluster Group moved to another node."""

    CORE_RESOURCE_CHANGED = 9135
    """A core group, a core resource or a disk was changed, taken offline or brought online; or an
    affinity rule or a group set was created, changed or deleted.
    """

    CONFIGURATION_REFRESHED = 9136
    """A VM's configuration was checked against its possible owners."""

    NODE_CLEARED = 9137
    """An operator cleared a node's cluster configuration."""

    RESERVATION_CLEARED = 9138
    """An operator cleared a disk's persistent reservation."""

    DATABASE_CORRECTED = 9150
    """The database differed from the files on a volume, and was
    [corrected](storage.md#reconciliation).
    """

    DISKS_MISSING = 9151
    """A virtual disk of a VM is missing, so the VM cannot start."""

    SETTING_IGNORED = 9160
    """A cmdlet [ignored a setting](hyper-v.md#what-is-ignored-or-refused)."""

    DISK_SPACE_EXHAUSTED = 9170
    """A VM has run out of disk space, and is [Paused-Critical](storage.md#running-out-of-space)."""

    DISK_SPACE_AVAILABLE = 9171
    """Its disks have room again, and it resumes."""

    DISK_STALLED = 9172
    """A disk request of a guest has [stalled](storage.md#stalls-and-lost-paths) for 2 s or more."""

    DISK_STALL_ENDED = 9173
    """That stall has ended. The message has the longest wait."""

    SAN_PATH_LOST = 9174
    """A node has lost a path to the SAN, and still has another."""

    SAN_PATH_RESTORED = 9175
    """That path is back."""

    CONTROL_PLANE_PART_LOST = 9176
    """A standby coordinator or an etcd member has been unavailable for 5 s. A new leader logs it
    again.
    """

    CONTROL_PLANE_PART_RETURNED = 9177
    """That coordinator or member is back."""

    RELEASE_INSTALLED = 9180
    """Another release of Windows Server was installed on a node."""

    VM_VERSION_UPDATED = 9181
    """The configuration version of a VM was updated."""

    CHECKPOINT_JOB_COMPLETED = 9190
    """A checkpoint was taken, applied, renamed, deleted or exported."""

    CHECKPOINT_JOB_FAILED = 9191
    """A checkpoint could not be taken, applied, renamed, deleted or exported."""

    DISKS_REVERTED = 9192
    """Applying a checkpoint has reverted a VM's disks. It precedes 9190, or 9191 if a later step
    failed.
    """

    NODE_NETWORKING_CHANGED = 9205
    """A virtual switch of a node was created, changed or removed, or its range of MAC addresses was
    set.
    """

    VM_PAUSED = 9215
    """A VM is being paused."""

    VM_RESUMED = 9216
    """A paused VM is being resumed."""

    VM_NOT_SHUT_DOWN = 9217
    """A guest did not shut down, and its VM is turned off."""

    GUEST_READY = 9218
    """A Linux guest is [ready](vms.md#integration-services): it has booted, and its ports listen.
    """

    QUARANTINE_ENDED = 9240
    """A quarantine has expired or was cleared."""

    GUESTS_PAUSED_WITHOUT_LEASE = 9241
    """A node's guests were paused for lack of a lease, and run again. It says for how long."""

    VM_PAUSED_FOR_DISK_SPACE = 16060
    """A VM was paused because it has run out of disk space, beside 9170."""

    VM_PAUSED_FOR_CRITICAL_ERROR = 18524
    """A VM was [paused](storage.md#storage-resiliency) because its node cannot reach its shared
    volume. From 2016.
    """

    VM_RESUMED_FROM_CRITICAL_ERROR = 18526
    """The volume is back, and the VM was resumed."""

    VM_TURNED_OFF_FOR_CRITICAL_ERROR = 18528
    """The VM is turned off, because of its critical error action or timeout. 1069 follows."""

    MERGE_COMPLETED = 19080
    """The disks of deleted checkpoints were merged."""

    MERGE_FAILED = 19100
    """The disks of deleted checkpoints could not be merged. It is tried again after 30 s."""

    MIGRATION_STARTED = 20413
    """A live migration started."""

    MIGRATION_COMPLETED = 20415
    """A live migration completed. Includes its blackout, and is missing if the source was lost
    before it reported that.
    """

    MIGRATION_COMPLETED_WITH_LONG_BLACKOUT = 20417
    """Instead of 20415: the blackout was unexpectedly long. hvlab's limit is 5 s; that of Windows
    is not documented.
    """

    MIGRATION_COMMITTED = 20418
    """A live migration was committed: the target is the new owner."""

    VM_START_FAILED = 21107
    """A VM failed to start, beside 1069."""

    MIGRATION_FAILED_SUMMARY = 21111
    """From 2012: a live migration failed or was refused, beside 21502."""

    MIGRATION_SETUP_FAILED = 21125
    """Cause of 21502: the VM could not be set up on the target, which lacks a virtual switch."""

    MIGRATION_NETWORK_MISSING = 21126
    """Cause of 21502: no migration network reaches the target."""

    MIGRATION_SWITCH_DISCONNECTED = 21145
    """Cause of 21502: a virtual switch of the target is disconnected."""

    MIGRATION_SWITCH_MISSING = 21159
    """From 2012, beside 21125: the target lacks a virtual switch."""

    MIGRATION_LIMIT_REACHED = 21501
    """Cause of 21502: a node has reached its limit of simultaneous migrations."""

    MIGRATION_FAILED = 21502
    """A live migration failed or was refused, also in a drain. Includes the reason."""

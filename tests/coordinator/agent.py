"""A scripted agent that carries out every order immediately and reports the result."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from protocol.installation import DEFAULT_INSTALLATION, Installation
from protocol.messages import (
    Arbitrate,
    AttemptReport,
    BlackoutPart,
    ChangeInstallation,
    CommitRequest,
    Decided,
    DiskJobEnded,
    Ended,
    Evicted,
    FailVm,
    FromAgent,
    Hello,
    InstallationChanged,
    Migrate,
    Ping,
    Pong,
    ProbeWitness,
    Progress,
    ProposeView,
    ReadWitnessCopy,
    ReconfigureVm,
    Reserve,
    Reserved,
    RetireWitness,
    RoundRecord,
    RouteReport,
    RunDiskJob,
    SaveVm,
    StartVm,
    StopVm,
    ToAgent,
    ViewAcked,
    VmReconfigured,
    VmReport,
    VmRestored,
    VmStarted,
    VmStopped,
    Welcome,
    WitnessChanged,
    WitnessCopyPart,
    WitnessCopyWritten,
    WitnessProbed,
    WitnessRetired,
    WitnessStatus,
    WriteWitnessCopy,
)
from protocol.messages.disk_jobs import VhdAction
from protocol.messages.validations import Measure, Measured, PathProbe, PeerProbeResults, ProbePeers
from protocol.names import (
    ClusterId,
    Decision,
    Epoch,
    Hold,
    Incarnation,
    NetworkName,
    NodeName,
    Step,
    Term,
    View,
    ViewNumber,
    VmName,
    VoteConfig,
    WitnessState,
)
from tests.coordinator.builders import MIB, NETWORKS, endpoint


@dataclass
class Register:
    """A witness and its state. Tests expire a dead holder's claim themselves."""

    holder: Incarnation | None = None
    index: int = 0
    view: ViewNumber = ViewNumber(0)
    coming: list[WriteWitnessCopy] = field(default_factory=list)
    copy: tuple[WriteWitnessCopy, ...] = ()
    """The parts of the newest copy of the database that came whole."""

    full: str = ""
    """Why it takes no copy."""


ROUND = RoundRecord(0, 1000, 10, 4_000_000, 0.01, 5)
SWITCH = (
    *(
        BlackoutPart("pause", 0.001),
        BlackoutPart("last pages", 0.002),
        BlackoutPart("storage", 0.001),
    ),
    BlackoutPart("commit", 0.003),
)


def is_join_probe(order):
    """Unlike a validation, a join probe tests no TCP port."""
    return isinstance(order.task, ProbePeers) and not any(
        peer.endpoint.migration_port for peer in order.task.peers
    )


def answer_probe(order, reachable=None):
    """Return the reply to a join probe that reaches the given peers, or all."""
    paths = tuple(
        PathProbe(network, peer.node, network, sent=10, received=10, delay_s=0.001)
        for peer in order.task.peers
        for network, _ in peer.endpoint.addresses
        if reachable is None or peer.node in reachable
    )
    result = PeerProbeResults(paths)
    return Measured(order.cluster, order.term, order.incarnation, order.request, result)


@dataclass
class FakeAgent:
    """An agent that obeys immediately. `boot_count` counts incarnations; `send` sends a message."""

    name: NodeName
    send: Callable[[FromAgent], None]
    memory_bytes: int = 1024 * MIB
    boot_count: int = 1
    applies_changes: bool = True
    witness_problem: str | None = ""
    """Its answer to the probe of a new witness. With None it gives none."""

    cluster: ClusterId | None = None
    term: Term = Term(0)
    view: View | None = None
    highest_view: ViewNumber = ViewNumber(0)
    vms: dict[VmName, Epoch] = field(default_factory=dict)
    sources: dict[int, Migrate] = field(default_factory=dict)
    targets: dict[int, Reserve] = field(default_factory=dict)
    commit_requested: set[int] = field(default_factory=set)
    prepared: set[int] = field(default_factory=set)
    reachable: set[NodeName] = field(default_factory=set)
    broken: set[tuple[NodeName, NetworkName]] = field(default_factory=set)
    """Routes that are down, to nodes that it may hear on other networks."""

    lease_s: float = 5.0
    acks: bool = True
    copies: bool = True
    requests_commit: bool = True
    reserves: bool = True
    ends: bool = True
    witness: Register | None = None
    """None: it cannot reach any."""

    votes: VoteConfig | None = None
    asked_for: int = 0
    prevents: bool = False
    installation: Installation = DEFAULT_INSTALLATION
    answers: bool = True
    """Whether it says that it was set up otherwise."""

    received: list[ToAgent] = field(default_factory=list)
    left: bool = False
    has_local_storage: bool = False
    creates_disks: bool = True
    """Whether it ends at once the jobs that only create disks. The test ends all others."""

    storage: Callable[["FakeAgent", ToAgent], None] | None = None
    """What it does with orders about disks, in tests that are about them."""

    @property
    def incarnation(self) -> Incarnation:
        return Incarnation(f"{self.name}-{self.boot_count}")

    @property
    def known(self) -> ClusterId:
        return self.cluster or ClusterId("")

    def restart(self) -> None:
        self.boot_count += 1
        self.vms.clear()
        self.sources.clear()
        self.targets.clear()
        self.commit_requested.clear()
        self.prepared.clear()
        if self.holds:
            assert self.witness is not None
            self.witness.holder = None
        self.view, self.left = None, False

    @property
    def holds(self) -> bool:
        return self.witness is not None and self.witness.holder == self.incarnation

    def status(self) -> WitnessStatus | None:
        votes = self.votes
        index = max(self.asked_for, 0 if votes is None or votes.witness is None else votes.index)
        if not index or (votes is not None and index < votes.index):
            return None
        at = self.witness
        if at is None:
            return WitnessStatus(index, WitnessState.UNREACHABLE)
        number = 0 if self.view is None else self.view.number
        state = WitnessState.FREE if at.holder is None else WitnessState.OTHER
        if self.holds:
            state = WitnessState.NEWER if at.view > number else WitnessState.HELD
        return WitnessStatus(index, state, at.index, at.view)

    def arbitrate(self, order: Arbitrate) -> None:
        if self.view is not None and order.votes.index < self.view.votes.index:
            return  # as an agent does: older votes ask for nothing
        self.asked_for = order.votes.index
        if self.witness is not None and self.witness.holder in (None, *order.leaving):
            self.witness.holder = self.incarnation
        if self.holds and self.witness is not None and self.view is not None:
            self.witness.view = max(self.view.number, self.witness.view)
            self.witness.index = max(self.view.votes.index, self.witness.index)
        status = self.status()
        assert status is not None
        self.send(WitnessChanged(self.known, self.term, self.incarnation, status))
        if self.holds and self.view is not None:
            self.shown(self.view)  # it acknowledges again, with the witness

    def keep(self, order: WriteWitnessCopy) -> None:
        at = self.witness
        assert at is not None
        at.coming = [*(at.coming if order.part else ()), order]
        if len(at.coming) == order.parts and self.holds:
            head = (self.known, self.term, self.incarnation, order.revision)
            if not at.full:
                at.copy = tuple(at.coming)
            self.send(WitnessCopyWritten(*head, at.full))

    def offer(self, order: ReadWitnessCopy) -> None:
        head = (order.cluster, order.term, self.incarnation)
        parts = () if self.witness is None else self.witness.copy
        for part in parts:
            self.send(
                WitnessCopyPart(
                    *head, part.term, part.revision, part.part, part.parts, part.content
                )
            )
        if not parts:
            self.send(WitnessCopyPart(*head, Term(0), 0, 0, 0, b"", "the disk has none"))

    def hello(self) -> Hello:
        return Hello(
            self.name,
            self.incarnation,
            self.cluster,
            self.term,
            self.highest_view,
            self.votes,
            endpoint(self.name),
            self.memory_bytes,
            "software",
            self.reports(),
            tuple(self.attempts()),
            self.status(),
            self.prevents,
            installation=self.installation,
            has_local_storage=self.has_local_storage,
        )

    def reports(self) -> tuple[VmReport, ...]:
        return tuple(
            VmReport(vm, epoch, True, Hold.NONE, steps=7, dirty_bytes_per_s=0.0)
            for vm, epoch in sorted(self.vms.items())
        )

    def attempts(self) -> list[AttemptReport]:
        reports = []
        for number, order in self.sources.items():
            done = number in self.commit_requested
            step = Step.COMMIT if done else Step.ROUND
            report = AttemptReport(order.attempt, order.vm, order.epoch, True, step, done)
            reports.append(report)
        for number, place in self.targets.items():
            step = Step.STORAGE if number in self.prepared else Step.FIRST_ROUND
            report = AttemptReport(place.attempt, place.vm, place.epoch, False, step, False)
            reports.append(report)
        return reports

    def receive(self, message: ToAgent) -> None:
        self.received.append(message)
        if self.storage is not None:
            self.storage(self, message)
        head = (self.known, self.term, self.incarnation)
        match message:
            case Welcome():
                self.cluster, self.term = message.cluster, message.term
                for order in list(self.sources.values()):
                    if int(order.attempt) in self.commit_requested:
                        self.request_commit(order)
            case RunDiskJob(job=job, steps=steps):
                if self.creates_disks and all(step.action is VhdAction.CREATE for step in steps):
                    self.send(DiskJobEnded(*head, job))
            case Ping(seq=seq):
                number = ViewNumber(0) if self.view is None else self.view.number
                routes = tuple(
                    RouteReport(node, network.name, (node, network.name) not in self.broken)
                    for node in sorted(self.reachable)
                    for network in NETWORKS
                )
                self.send(
                    Pong(*head, seq, number, self.lease_s, routes, self.reports(), self.status())
                )
            case ProposeView(view=view):
                self.shown(view)
            case Measure() if is_join_probe(message):
                self.send(answer_probe(message, self.reachable))
            case ProbeWitness() if self.witness_problem is not None:
                self.send(WitnessProbed(*head, message.request, self.witness_problem))
            case Arbitrate():
                self.arbitrate(message)
            case RetireWitness(votes=votes, view=number):
                if self.witness is not None and (self.holds or self.witness.holder is None):
                    self.send(WitnessRetired(*head, votes.index, number))
            case WriteWitnessCopy():
                self.keep(message)
            case ReadWitnessCopy():
                self.offer(message)
            case StartVm(vm=vm, epoch=epoch, spec=spec):
                self.vms[vm] = epoch
                back = VmStarted if spec.saved is None else VmRestored
                self.send(back(*head, vm, epoch))
            case ReconfigureVm(vm=vm, epoch=epoch, revision=revision) if self.applies_changes:
                if self.vms.pop(message.old_name, None):
                    self.vms[vm] = epoch
                self.send(VmReconfigured(*head, vm, epoch, revision))
            case SaveVm(vm=vm, epoch=epoch):
                self.vms.pop(vm, None)
                self.send(VmStopped(*head, vm, epoch, saved=True))
            case FailVm(vm=vm, epoch=epoch):
                self.vms.pop(vm, None)
                self.send(VmStopped(*head, vm, epoch, "told to fail"))
            case StopVm(vm=vm, epoch=epoch):
                if self.vms.get(vm, Epoch(0)) <= epoch:
                    self.vms.pop(vm, None)
                self.send(VmStopped(*head, vm, epoch))
            case Reserve():
                self.targets[message.attempt] = message
                if self.reserves:
                    self.send(Reserved(*head, message.attempt, message.vm, message.epoch))
            case Migrate():
                self.sources[message.attempt] = message
                if self.copies:
                    self.copy(message)
                    if self.requests_commit:
                        self.request_commit(message)
            case Decided():
                self.decided(message)
            case ChangeInstallation():
                self.set_up(message)
            case Evicted():
                self.forget()
                self.restart()

    def forget(self) -> None:
        """Clear all cluster state, as after an eviction."""
        self.cluster, self.term = None, Term(0)
        self.highest_view, self.votes = ViewNumber(0), None

    def set_up(self, order: ChangeInstallation) -> None:
        self.installation = self.installation.with_changes(
            order.clustering, dict(order.management), order.personality
        )
        if self.answers:
            head = (self.known, self.term, self.incarnation, order.request)
            self.send(InstallationChanged(*head, self.installation))

    def shown(self, view: View) -> None:
        mine = view.incarnation_of(self.name)
        if mine == self.incarnation and self.acks:
            self.view, self.highest_view = view, max(view.number, self.highest_view)
            self.votes = view.votes
            acked = ViewAcked(self.known, self.term, self.incarnation, view.number)
            self.send(acked)
            if self.holds and self.witness is not None and view.votes.witness is not None:
                self.witness.view = max(view.number, self.witness.view)
                self.witness.index = max(view.votes.index, self.witness.index)
                self.send(replace(acked, with_witness=True))
        elif mine != self.incarnation and self.view is not None:
            self.left = True

    def copy(self, order: Migrate) -> None:
        head = (self.known, self.term, self.incarnation)
        network = order.networks[0]
        sent = Progress(*head, order.attempt, Step.ROUND, network, 1000, 500, ROUND)
        self.send(sent)

    def request_commit(self, order: Migrate) -> None:
        self.commit_requested.add(order.attempt)
        head = (self.known, self.term, self.incarnation)
        self.send(CommitRequest(*head, order.attempt, order.vm, order.epoch))

    def decided(self, decided: Decided) -> None:
        if not self.ends:
            return
        is_source = decided.attempt in self.sources or decided.vm in self.vms
        if decided.attempt in self.targets:
            is_source = False
        self.sources.pop(decided.attempt, None)
        self.targets.pop(decided.attempt, None)
        committed = decided.decision is Decision.COMMITTED
        if is_source and committed:
            self.vms.pop(decided.vm, None)
        elif is_source or committed:
            self.vms[decided.vm] = decided.epoch
        head = (self.known, self.term, self.incarnation, decided.attempt)
        if is_source and decided.attempt in self.commit_requested:
            self.send(Ended(*head, True, decided.decision, SWITCH, True, (ROUND,), "small enough"))
        else:
            parts = (BlackoutPart("resume", 0.004),) if committed and not is_source else ()
            self.send(Ended(*head, is_source, decided.decision, parts))

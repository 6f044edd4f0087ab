"""Compression and delta encoding over real sockets, under concurrent writes."""

import queue
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import Content, Runs, all_pages, runs_from_numbers
from agent.migration.stream.batches import Kind
from agent.migration.stream.io.codecs import StreamEncoder, create_decoder, create_encoders
from agent.migration.stream.io.receiver import PageReceiver, RoundReceived, StreamEvent
from agent.migration.stream.io.sender import PageSender, RoundStats
from protocol.errors import BadBatch
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES, AttemptId
from tests.agent.migration.stream.contents import empty, half_random, random_pages, text_pages

ATTEMPT = AttemptId(7)
WAIT_TIMEOUT_S = 20.0
VM_PAGES = 1000
HOT = np.arange(100, 500, 2)
MIB = 1024 * 1024


@dataclass
class Way:
    source: VmMemory
    target: VmMemory
    sender: PageSender
    arrivals: "queue.Queue[StreamEvent]"
    streams: int
    rate_bytes_per_s: int

    def send(self, round_no: int, runs: Runs) -> RoundStats:
        sent = self.sender.send_round(
            round_no,
            runs,
            zero_check=True,
            stop=threading.Event(),
            rate_bytes_per_s=self.rate_bytes_per_s,
        )
        for _ in range(self.streams):
            arrival = self.arrivals.get(timeout=WAIT_TIMEOUT_S)
            assert isinstance(arrival, RoundReceived), arrival
        return sent


@contextmanager
def way(transfer_options: MigrationOptions, vm_pages: int = VM_PAGES) -> Iterator[Way]:
    arrivals: queue.Queue[StreamEvent] = queue.Queue()
    written = np.zeros(vm_pages, np.bool_)
    with ExitStack() as opened:
        source, target = (
            opened.enter_context(closing(VmMemory.create(name, vm_pages * PAGE_BYTES)))
            for name in ("here", "there")
        )
        here = []
        for number in range(1, transfer_options.streams + 1):
            with socket.create_server(("127.0.0.1", 0)) as server:
                here.append(socket.create_connection(server.getsockname()))
                receiver = PageReceiver(
                    server.accept()[0],
                    target,
                    ATTEMPT,
                    on_arrival=arrivals.put,
                    written=written,
                    stream_no=number,
                    decoder=create_decoder(),
                )
            opened.enter_context(closing(receiver))
            receiver.start()
        sender = PageSender(
            here,
            source,
            ATTEMPT,
            checked=transfer_options.checked,
            encoders=create_encoders(transfer_options, vm_pages),
        )
        opened.enter_context(closing(sender))
        yield Way(
            source,
            target,
            sender,
            arrivals,
            transfer_options.streams,
            transfer_options.rate_bytes_per_s,
        )


def fill(memory: VmMemory) -> None:
    """Text, random pages, pages that are half of both, and zero pages."""
    memory.array[:300] = text_pages(300)
    memory.array[300:600] = random_pages(300)
    memory.array[600:800] = half_random(200)


@contextmanager
def writing(memory: VmMemory) -> Iterator[None]:
    """Run a thread that modifies, clears and rewrites hot pages."""
    done = threading.Event()

    def write() -> None:
        generator = np.random.default_rng(3)
        while not done.is_set():
            pages = generator.choice(HOT, 50)
            memory.array[pages, generator.integers(0, 512)] += np.uint64(1)
            memory.array[pages[0]] = 0
            memory.array[pages[1]] = generator.integers(0, 2**63, 512, dtype=np.uint64)
            done.wait(0.0005)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@pytest.mark.parametrize(("streams", "checked"), [(1, True), (2, False)])
@pytest.mark.parametrize("delta_bytes", [0, MIB, 64 * MIB])
@pytest.mark.parametrize("compress", Compress)
def test_memories_match_after_final_round_for_every_codec(
    compress: Compress, delta_bytes: int, streams: int, checked: bool
) -> None:
    transfer_options = MigrationOptions(streams, compress, delta_bytes=delta_bytes, checked=checked)
    with way(transfer_options) as path:
        fill(path.source)
        with writing(path.source):
            rounds = [path.send(0, all_pages(VM_PAGES))]
            rounds += [path.send(number, runs_from_numbers(HOT)) for number in range(1, 5)]
        rounds.append(path.send(5, runs_from_numbers(HOT)))
        assert np.array_equal(path.source.array, path.target.array)
    if compress is Compress.ZSTD:
        assert rounds[0].compressed_pages >= 250
    if compress is Compress.OFF:
        assert sum(sent.compressed_pages for sent in rounds) == 0
    assert rounds[0].delta_pages == 0
    if delta_bytes == 64 * MIB:
        assert min(sent.delta_pages for sent in rounds[1:]) > 0
    if delta_bytes == 0:
        assert sum(sent.delta_pages for sent in rounds) == 0


def test_no_encoders_are_created_without_compression_or_delta() -> None:
    assert create_encoders(MigrationOptions(streams=4), VM_PAGES) == []


def test_delta_of_64_changed_bytes_is_at_most_15_percent_of_page() -> None:
    generator = np.random.default_rng(1)
    with way(MigrationOptions(delta_bytes=64 * MIB)) as path:
        fill(path.source)
        path.source.array[HOT] = random_pages(len(HOT), 9)
        path.send(0, all_pages(VM_PAGES))
        for number in range(1, 4):
            for page in HOT:
                places = generator.choice(PAGE_BYTES, 64, replace=False)
                path.source.array[page].view(np.uint8)[places] += np.uint8(1)
            sent = path.send(number, runs_from_numbers(HOT))
            assert sent.delta_pages == len(HOT)
            assert sent.wire_bytes <= 0.15 * len(HOT) * PAGE_BYTES
        assert np.array_equal(path.source.array, path.target.array)


def test_zeroed_page_is_next_sent_in_full_instead_of_as_delta() -> None:
    some = runs_from_numbers(np.array([7]))
    with way(MigrationOptions(delta_bytes=64 * MIB), 16) as path:
        path.source.array[:] = random_pages(16)
        path.send(0, all_pages(16))
        kept = path.source.array[7].copy()
        path.source.array[7] = 0
        assert path.send(1, some).zero_pages == 1
        path.source.array[7] = kept
        assert path.send(2, some).delta_pages == 0
        path.source.array[7, 3] = 5
        assert path.send(3, some).delta_pages == 1
        assert np.array_equal(path.source.array, path.target.array)


def test_auto_compression_compresses_text_on_slow_link() -> None:
    """The choice goes by wall-clock time, so the link must be slower than a starved processor."""
    with way(MigrationOptions(compress=Compress.AUTO, rate_bytes_per_s=4_000_000)) as path:
        path.source.array[:] = text_pages(VM_PAGES)
        sent = path.send(0, all_pages(VM_PAGES))
        assert sent.compressed_pages >= 0.5 * VM_PAGES
        assert np.array_equal(path.source.array, path.target.array)


def test_auto_compression_leaves_random_pages_uncompressed() -> None:
    with way(MigrationOptions(compress=Compress.AUTO, rate_bytes_per_s=200_000_000)) as path:
        path.source.array[:] = random_pages(VM_PAGES)
        sent = path.send(0, all_pages(VM_PAGES))
        assert sent.compressed_pages == 0
        assert sent.wire_bytes <= 1.01 * VM_PAGES * PAGE_BYTES
        assert np.array_equal(path.source.array, path.target.array)


def test_delta_caches_of_all_streams_share_one_budget() -> None:
    budget = 8 * MIB
    encoders = create_encoders(MigrationOptions(streams=4, delta_bytes=budget), VM_PAGES)
    memories = [encoder.memory_bytes for encoder in encoders if isinstance(encoder, StreamEncoder)]
    assert len(memories) == 4
    assert 0.9 * budget <= sum(memories) <= budget


@settings(max_examples=60, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sets(st.integers(0, 39), min_size=1),
            st.sampled_from(["few", "many", "all", "zero", "unwanted"]),
        ),
        max_size=8,
    ),
    st.sampled_from(Compress),
    st.sampled_from([0, 100_000, MIB]),
)
def test_decoder_reproduces_memory_for_any_writes_between_rounds(
    rounds: list[tuple[set[int], str]], compress: Compress, delta_bytes: int
) -> None:
    """Runs the encoder and decoder directly, without sockets."""
    encoder = StreamEncoder(MigrationOptions(compress=compress, delta_bytes=delta_bytes), 40)
    decoder = create_decoder()
    here, there = half_random(40), empty(40)
    generator = np.random.default_rng(1)
    for round_no, (some, how) in enumerate([(set(range(40)), "all"), *rounds]):
        numbers = np.array(sorted(some), np.int64)
        _write(here, numbers, how, generator)
        encoder.begin(round_no)
        if how == "zero":
            encoder.on_zero_pages(numbers)
            there[numbers] = 0
        elif how == "unwanted":
            encoder.on_raw_pages(numbers)
            there[numbers] = here[numbers]
        else:
            seen = []
            for part in encoder.encode(numbers, here[numbers]):
                which = numbers[part.indexes]
                seen += which.tolist()
                if part.kind is Kind.PAGES:
                    there[which] = here[which]
                    continue
                assert len(part.payload) < len(which) * PAGE_BYTES
                out = there[which]
                out = decoder.decode(part.kind, which, memoryview(part.payload), out)
                there[which] = out
            assert sorted(seen) == numbers.tolist()
            encoder.on_sent(len(numbers) * 1000, 0.001)
        assert np.array_equal(here, there)


def _write(memory: Content, numbers: np.ndarray, how: str, generator: np.random.Generator) -> None:
    match how:
        case "few" | "unwanted":
            memory[numbers, generator.integers(0, 512)] += np.uint64(1)
        case "many":
            memory[numbers, :200] ^= np.uint64(0xFF00)
        case "all":
            memory[numbers] = half_random(len(numbers), int(generator.integers(0, 1000)))
        case "zero":
            memory[numbers] = 0


@pytest.mark.parametrize("kind", [Kind.PAGES, Kind.ZERO, Kind.END, Kind.KEPT])
def test_decoder_refuses_unencoded_batch_kinds(kind: Kind) -> None:
    with pytest.raises(BadBatch, match=kind.name):
        create_decoder().decode(kind, np.array([1]), memoryview(b""), empty(1))

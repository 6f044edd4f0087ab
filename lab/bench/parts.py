"""The table of the benchmarks of `hvlab bench`."""

from functools import partial

from lab.bench import builtin, guide
from lab.bench.benchmark import Benchmark
from lab.bench.storage import guest_io, interference


def _experiment(name: str, about: str, minutes: int) -> Benchmark:
    return Benchmark(
        partial(builtin.run_benchmark, name), about, minutes, usual_rounds=3, experiment=name
    )


BENCHMARKS = {
    "guide": Benchmark(
        guide.run_benchmark,
        "The guide's claims on bandwidth, RAM in use, load, writes, encryption and networks",
        minutes=3,
        usual_rounds=3,
    ),
    "failover": _experiment(
        "cluster/failover", "How long a VM is down after its node dies", minutes=2
    ),
    "drain": _experiment("cluster/drain", "A node's drain against theory", minutes=2),
    "storage": Benchmark(
        guest_io.run_benchmark,
        "A guest's disk throughput, and its pause when a volume moves",
        minutes=4,
    ),
    "interference": Benchmark(
        interference.run_benchmark, "A migration and redirected I/O on one network", minutes=3
    ),
    "policies": _experiment(
        "policies", "Every policy with a guest that writes faster than the link", minutes=3
    ),
}

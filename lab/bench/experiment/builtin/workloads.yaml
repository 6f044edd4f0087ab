about: "the named workloads at 1 Gbit/s: predicted and measured"
fixed: {link: 1Gbit/s}
cases:
  - {name: idle}
  - {name: uniform 20 MB/s over 64 MiB, workload: "uniform:rate=20MB/s,set=64MiB"}
  - name: "hot and cold: 200 MB/s over 28 MiB, 1 over all else"
    workload: "hotcold:rate=201MB/s,set=28MiB"
  - {name: "Zipf 0.99, 65 MB/s over 128 MiB", workload: "zipf:rate=65MB/s,set=128MiB"}
  - {name: sweep 50 MB/s over 128 MiB, workload: "sweep:rate=50MB/s,set=128MiB"}
  - {name: "more than the wire: 300 MB/s over 128 MiB", workload: "sweep:rate=300MB/s,set=128MiB"}
  - {name: "garbage collected heap, 100 MB/s over 128 MiB", workload: "gc:rate=100MB/s,set=128MiB"}
  - {name: "quiet, then a flush of 32 MiB, 100 MB/s", workload: "flush:rate=100MB/s,set=32MiB"}
  - name: "like a key-value store: 65 MB/s over 128 MiB"
    workload: "uniform:rate=65MB/s,set=128MiB"

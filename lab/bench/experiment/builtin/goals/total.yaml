about: an idle guest vs. QEMU, with zero-page detection in all cases
fixed: {memory: 1GiB}
cases:
  - {name: "hvlab, 1 stream, checksums", streams: 1, checksum: true}
  - {name: "hvlab, 2 streams, no checksums", streams: 2, checksum: false}
  - {name: "hvlab, 2 streams, checksums", streams: 2, checksum: true}
  - {name: QEMU plain, qemu: minimal}
  - {name: QEMU multifd, qemu: minimal, streams: 2}

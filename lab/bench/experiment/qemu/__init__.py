"""QEMU as a migration baseline. Start reading at `driver`; the C files are its guests."""

"""Migrations over slow, distant and fast links, against arithmetic and QEMU."""

"""Reads saved container images, and writes their disks."""

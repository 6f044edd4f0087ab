"""Kernel interfaces for guest memory: memfd mappings, dirty tracking and userfaultfd.

Start with `guest_memory` and `dirty_tracker`.
"""

"""Reconciles the database with the files on the volumes, which are the truth.

`listings` decides when, and collects a `survey`. `plan` applies it: `vms` corrects the rows of VMs,
and `unowned` deals with the files that no VM has.
"""

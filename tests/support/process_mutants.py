"""Mutants of real processes. `tests/mutants.py` has those of the simulation.

Each is a function that changes one module. `plant` has every process of the labs that start
afterwards apply it when it imports that module.
"""

import os
import sys
from dataclasses import replace
from importlib.machinery import PathFinder


def mutant_of(module_name):
    def declare(function):
        function.module_name = module_name
        return function

    return declare


@mutant_of("agent.migration.source")
def resume_the_source_after_the_commit(source):
    """The source reports the commit as applied, but releases its guest instead of destroying it."""
    step = source.step

    def mutated(state, event, order, context, now):
        after, actions = step(state, event, order, context, now)
        if not isinstance(after, source.CleaningUp):
            return after, actions
        resume = source._finish_abort(order, context, order.epoch, False, after.ended)
        return source.Done(after.ended), resume

    source.step = mutated


@mutant_of("agent.vm.holds")
def let_a_worker_outlive_its_lease(holds):
    """The worker checks its pause reasons but not its lease."""
    holds.may_run = lambda held, _end_s, _now_s: not held


@mutant_of("agent.storage.vdisk.io.server")
def acknowledge_a_write_before_it_is_stored(server):
    """The latest 32 writes are only in the agent's memory."""
    attempt = server.DiskServer._attempt

    async def mutated(self, request):
        if request.operation not in (server.DiskOp.WRITE, server.DiskOp.WRITE_THROUGH):
            return await attempt(self, request)
        cached = vars(self).setdefault("cached", [])
        cached.append(replace(request, data=memoryview(bytes(request.data))))
        return len(cached) <= 32 or await attempt(self, cached.pop(0))

    server.DiskServer._attempt = mutated


@mutant_of("agent.migration.io.dirty_pages")
def send_only_the_registers_in_the_last_round(dirty_pages):
    """The guest continues at the right step, but without its last writes to memory."""
    scan = dirty_pages.DirtyPages._scan_for_round

    def mutated(self, number, is_last):
        return dirty_pages.all_pages(1) if is_last else scan(self, number, is_last)

    dirty_pages.DirtyPages._scan_for_round = mutated


def plant(mutant, folder, monkeypatch):
    """A lab with another PYTHONPATH shares no fork server with the labs of other tests."""
    (folder / "sitecustomize.py").write_text(
        f"import {__name__} as mutants\nmutants.apply_on_import(mutants.{mutant.__name__})\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(folder), prepend=os.pathsep)


def apply_on_import(mutant):
    class Finder:
        @staticmethod
        def find_spec(name, path, target=None):
            if name != mutant.module_name:
                return None
            spec = PathFinder.find_spec(name, path, target)
            execute = spec.loader.exec_module

            def execute_and_mutate(module):
                execute(module)
                mutant(module)

            spec.loader.exec_module = execute_and_mutate
            return spec

    sys.meta_path.insert(0, Finder)

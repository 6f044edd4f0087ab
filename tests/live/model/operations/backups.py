"""Backing up and restoring the cluster database, and stopping and resuming the lab."""

from tests.live.model.operations import subjects, vms
from tests.live.model.operations.registry import operation


@operation(1.5, on=subjects.whole_lab, killable=False)
async def backup(lab, _):
    await lab.back_up()


@operation(0.7, on=lambda lab: lab.backups[-2:], killable=False)
async def restore(lab, backup):
    """The VMs are those of the backup again. Every ledger stays, whichever VM has had it since."""
    file, promised_vms = backup
    files_before = lab.files
    await lab.require("down --keep --power-cut")
    await lab.require(f"cluster restore {file} --force --name model")
    await lab.up()
    lab.promises.vms, lab.promises.saved = dict(promised_vms), set()
    lab.promises.unread_nodes = set((await lab.fetch()).nodes)
    await lab.check()
    repeated = [at for at in subjects.detached(lab) if lab.files.get(at) and at not in files_before]
    assert not repeated, f"a job in {file} ran again, and made {repeated}"
    for vm in subjects.not_running(lab):
        if vm.wish == "on":
            await vms.start(lab, vm)


@operation(4, on=lambda lab: lab.backups_with_jobs[-1:], killable=False)
async def restore_with_job(lab, backup):
    lab.backups_with_jobs.clear()
    lab.counts["restores with jobs"] += 1
    await restore(lab, backup)


@operation(0.4, on=subjects.whole_lab, killable=False)
async def stop_and_resume_lab(lab, _):
    await lab.require("down --keep")
    await lab.up()

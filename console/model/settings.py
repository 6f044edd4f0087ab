"""The pages of a VM's Settings dialog, and the settings on each."""

from protocol.api.vms import Vm
from protocol.vm_settings.setting import VmSetting
from protocol.vm_settings.table import SETTINGS
from protocol.windows.personalities import Personality

HARDWARE_PAGES = (
    "BIOS",
    "Firmware",
    "Memory",
    "Processor",
    "Hard Drives",
    "DVD Drives",
    "Network Adapter",
)
"""In Hyper-V Manager's order. The table's other pages are listed under Management."""

Pages = dict[str, list[VmSetting]]


def settings_pages(vm: Vm, personality: Personality) -> dict[str, Pages]:
    """Return the pages that this release has for the VM, under the headings of the list."""
    generation = vm.get("generation", 1)
    titles = {"Management": "General"}
    if generation == 1:
        titles["Firmware"] = "BIOS"
    if not personality.is_at_least(SETTINGS["checkpoint_type"].since):
        titles["Checkpoints"] = "Checkpoint File Location"
    pages: Pages = {"Hard Drives": [], "DVD Drives": []}
    for setting in SETTINGS.values():
        if setting.generation in (None, generation) and personality.is_at_least(setting.since):
            pages.setdefault(titles.get(setting.page, setting.page), []).append(setting)
    return {
        "Hardware": {title: pages[title] for title in HARDWARE_PAGES if title in pages},
        "Management": {title: pages[title] for title in pages if title not in HARDWARE_PAGES},
    }

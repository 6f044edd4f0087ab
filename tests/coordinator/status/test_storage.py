from coordinator.status.storage import DISK_CONTENTS
from protocol.disks import DiskContent


def test_every_disk_content_has_its_api_name():
    names = ["unknown", "blank", "ours", "foreign", "damaged", "witness"]

    assert [DISK_CONTENTS[content] for content in DiskContent] == names

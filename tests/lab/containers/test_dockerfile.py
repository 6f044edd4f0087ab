"""The Dockerfile's early stages copy single files, so that their layers are seldom built again."""

import re
from pathlib import PurePosixPath

import pytest

from protocol.io.packages import PACKAGES, ROOT
from tests.support.imports import import_graph


def copied_paths(stage):
    """Yield the paths that a stage and those it is built on have in their working folder."""
    text = (ROOT / "compose/Dockerfile").read_text()
    found = re.search(rf"^FROM (\S+) AS {stage}\n(.*?)^FROM ", text, re.MULTILINE | re.DOTALL)
    if found is None:
        return
    yield from copied_paths(re.escape(found[1]))
    for line in re.findall(r"^COPY ([^-].*)", found[2], re.MULTILINE):
        *sources, target = map(PurePosixPath, line.split())
        yield from (target / source.name if source.suffix else target for source in sources)


def needed_modules(module):
    graph = import_graph(*PACKAGES)
    needed, pending = set(), [module]
    while pending:
        if (name := pending.pop()) in graph and name not in needed:
            needed.add(name)
            pending += graph[name]
    return needed


@pytest.mark.parametrize(
    ("stage", "module"),
    [
        ("powershell", "lab.deploy.pwsh.install"),
        ("modules", "windows.pwsh.io.build"),
        ("linux", "linux_image.io.cache"),
    ],
)
def test_stage_has_every_module_that_its_program_imports(stage, module):
    copied = list(copied_paths(stage))
    paths = {PurePosixPath(name.replace(".", "/") + ".py") for name in needed_modules(module)}
    files = {path for path in paths if (ROOT / path).is_file()}

    assert [file for file in files if not any(map(file.is_relative_to, copied))] == []

"""Build step that keeps generic package names such as `agent` and `lab` out of site-packages.

The wheel has them in `hvlab/_packages/`; hvlab/_packaging/paths.py describes how they are found at
run time. Editable installs are not affected. All project metadata is in pyproject.toml.

setuptools' `package-dir` could map the folders too, but mypy would then skip them silently.
"""

import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

PRIVATE = "hvlab/_packages"
FINDER = "_hvlab_finder"
# Python reads .pth files in alphabetical order, and the paths of other projects must come first.
PTH_FILE = "zzz-hvlab.pth"


class BuildWithPrivatePackages(build_py):
    """Build as usual, then move every package except `hvlab` into the private folder."""

    def run(self) -> None:
        if self.editable_mode:
            super().run()
            return
        output = Path(self.build_lib)
        if output.exists():  # whatever an earlier build left here would end up in the wheel
            shutil.rmtree(output)
        super().run()
        (output / PRIVATE).mkdir()
        for package in {name.partition(".")[0] for name in self.packages} - {"hvlab"}:
            (output / package).rename(output / PRIVATE / package)
        shutil.copyfile(output / "hvlab/_packaging/finder.py", output / f"{FINDER}.py")
        (output / PTH_FILE).write_text(f"import {FINDER}; {FINDER}.install()\n", encoding="ascii")
        # From Python 3.15 on, this file replaces the `import` line (PEP 829).
        start_file = (output / PTH_FILE).with_suffix(".start")
        start_file.write_text(f"{FINDER}:install\n", encoding="ascii")


setup(cmdclass={"build_py": BuildWithPrivatePackages})

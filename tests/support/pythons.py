"""The versions of Python that hvlab supports.

`python -m tests.support.pythons VERSION` installs one from conda-forge into the user's cache, and
prints the path of its interpreter.
"""

import os
import re
import shutil
import subprocess
import sys

from lab.deploy.pwsh import download
from lab.deploy.pwsh.cache import cache_folder, locked
from lab.deploy.pwsh.install import CHANNEL, COMPLETE
from protocol.io.packages import ROOT

SUPPORTED = re.findall(r"Python :: (3\.\d+)", (ROOT / "pyproject.toml").read_text())
OLDEST_PYTHON = SUPPORTED[0]
NEWEST_PYTHON = SUPPORTED[-1]

ATTEMPTS = 3
TIMEOUT_S = 900


def run_with_retries(*argv, env=None):
    """Run a step that needs the network. Its files must be readable for the test's user."""
    for _ in range(ATTEMPTS):
        if subprocess.run(argv, env=env, umask=0o022, timeout=TIMEOUT_S).returncode == 0:
            return
    sys.exit(f"setup: failed {ATTEMPTS} times: {' '.join(map(str, argv))}")


def install_conda_package(spec, prefix, strategy="highest"):
    run_with_retries(sys.executable, "-P", download.__file__, CHANNEL, spec, prefix, strategy)


def install(version):
    """Return the interpreter of this version, after installing it if that is needed."""
    prefix = cache_folder(os.environ) / f"python-{version}"
    python = prefix / "bin/python"
    with locked(prefix):
        if not (prefix / COMPLETE).exists():
            print(f"setup: installing Python {version} into {prefix} (once)", file=sys.stderr)
            shutil.rmtree(prefix, ignore_errors=True)
            install_conda_package(f"python {version}.*", prefix)
            # The package has little bytecode, and other users cannot write any.
            library = prefix / f"lib/python{version}"
            subprocess.run([python, "-m", "compileall", "-qq", "-j0", library], umask=0o022)
            (prefix / COMPLETE).touch()
    return python


if __name__ == "__main__":
    print(install(sys.argv[1]))

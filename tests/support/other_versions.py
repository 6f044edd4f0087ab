"""The newest Python and the oldest PowerShell that hvlab promises, from conda-forge.

`make setup-extended` runs this module, which installs them into the user's cache.
"""

import hashlib
import os
import shutil
import subprocess

from lab.deploy.pwsh.cache import cache_folder, locked
from lab.deploy.pwsh.install import COMPLETE, TESTED_VERSIONS
from protocol.io.packages import ROOT
from tests.support.pythons import NEWEST_PYTHON, install_conda_package, run_with_retries

OLDEST_POWERSHELL = TESTED_VERSIONS[0]
LOCK = ROOT / "requirements-runtime.lock"
FOLDER = cache_folder(os.environ) / f"python-{NEWEST_PYTHON}-powershell-{OLDEST_POWERSHELL}"
"""Holds the prefixes `python`, which has the packages of LOCK, and `powershell`."""


def lock_digest():
    return hashlib.sha256(LOCK.read_bytes()).hexdigest()


def are_installed():
    marker = FOLDER / COMPLETE
    return marker.exists() and marker.read_text() == lock_digest()


def install():
    print(f"setup: installing Python and PowerShell into {FOLDER} (once)", flush=True)
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir()
    install_conda_package(f"python {NEWEST_PYTHON}.*", FOLDER / "python")
    powershell = f"powershell {OLDEST_POWERSHELL}.*"
    install_conda_package(powershell, FOLDER / "powershell", "lowest-direct")
    python = FOLDER / "python/bin/python"
    subprocess.run([python, "-I", "-m", "ensurepip"], capture_output=True, umask=0o022, check=True)
    pip = (python, "-I", "-m", "pip", "install", "-qq", "--no-input")
    settings = {"PIP_ROOT_USER_ACTION": "ignore"}
    run_with_retries(*pip, "--no-deps", "--require-hashes", "-r", LOCK, env=os.environ | settings)
    (FOLDER / COMPLETE).write_text(lock_digest())


if __name__ == "__main__":
    with locked(FOLDER):
        if not are_installed():
            install()

"""The checks of `hvlab doctor` for PowerShell."""

from collections.abc import Mapping

from cli.errors import CliError
from lab.deploy.doctor import Check
from lab.deploy.pwsh.install import REMEDY, find_pwsh, is_tested
from lab.process.wsl import is_wsl
from windows.pwsh.command_line import ALLOW_VARIABLE
from windows.pwsh.io.trial import try_cmdlet


def check_powershell() -> Check:
    """Run a cmdlet if there is a pwsh. This compiles the modules, but downloads nothing."""
    cost = "hvlab shell and WinRM do not work"
    try:
        if (pwsh := find_pwsh()) is None:
            cost = "hvlab shell and WinRM download PowerShell on first use, which needs a network"
            return Check("pwsh", "not installed", cost, f"run hvlab shell once, or {REMEDY}")
        version = try_cmdlet()
    except CliError as error:
        return Check("pwsh", str(error).removesuffix(f": {REMEDY}"), cost, REMEDY)
    detail = f"a cmdlet ran in PowerShell {version} ({pwsh})"
    if not is_tested(version):
        detail += ", but hvlab is not tested with this version"
    return Check("pwsh", None, cost, REMEDY, detail)


def check_wsl(kernel_release: str, environ: Mapping[str, str]) -> list[Check]:
    """Under WSL, say which programs of the real Windows a script can run."""
    if not is_wsl(kernel_release, environ):
        return []
    detail = "hvlab runs under WSL; PowerShell scripts cannot start Windows' own programs"
    if allowed := environ.get(ALLOW_VARIABLE):
        detail += f", except those in {ALLOW_VARIABLE}: {allowed}"
    return [Check("WSL", None, cost="", remedy="", detail=detail)]

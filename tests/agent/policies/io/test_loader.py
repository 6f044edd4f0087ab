import subprocess
import sys
from importlib import metadata
from pathlib import Path

import pytest

from agent.policies import BUILT_IN
from agent.policies.io import loader
from agent.policies.io.loader import load_policies, load_policy_file
from protocol.errors import Refused
from tests.support.cluster_secret import secret_in_environment  # noqa: F401 - a fixture

GOOD = """
from dataclasses import dataclass
from agent.policies import Another, Policy, Stop

@dataclass(frozen=True)
class TwoRounds(Policy):
    name = "lab.two-rounds"
    rounds: int = 2

    def decide(self, seen):
        if len(seen.rounds) >= self.rounds:
            return Stop("Enough rounds.")
        return Another("Not enough rounds.")
"""
BAD = {
    "class (": "cannot be used: line 1: ",
    "import no_such_thing": "cannot be used: line 1: ModuleNotFoundError: No module named",
    "raise SystemExit(3)": "cannot be used: line 1: SystemExit: 3",
    "x = 1": "defines no policy: expected a subclass of agent.policies.Policy",
    "from agent.policies import Policy": "defines no policy",
    GOOD.replace("lab.two-rounds", "two"): "the name of TwoRounds is 'two'; it must contain a dot",
    GOOD.replace("lab.two-rounds", "a.b:c"): "the name of TwoRounds is 'a.b:c'; it must contain",
    GOOD.replace('    name = "lab.two-rounds"', ""): "the name of TwoRounds is None",
    GOOD.replace(" = 2", ""): "TwoRounds cannot be created with default parameters: TypeError",
}


def written(folder: Path, text: str, name: str = "mine.py") -> Path:
    path = folder / name
    path.write_text(text)
    return path


def test_policies_from_file_are_found_by_name(tmp_path: Path) -> None:
    registry = load_policies([written(tmp_path, GOOD)])

    assert registry.find("lab.two-rounds:rounds=5").__dict__ == {"rounds": 5}
    assert set(BUILT_IN.known) < set(registry.known)


@pytest.mark.parametrize(("text", "message"), BAD.items(), ids=lambda words: words[:40])
def test_invalid_policy_file_is_refused_with_one_line_error(
    tmp_path: Path, text: str, message: str
) -> None:
    with pytest.raises(Refused) as refused:
        load_policies([written(tmp_path, text)])

    said = str(refused.value)
    assert message in said
    assert said.startswith(f"Policy file {tmp_path / 'mine.py'}")
    assert "\n" not in said


def test_missing_file_and_duplicate_policy_name_are_refused(tmp_path: Path) -> None:
    twice = [written(tmp_path, GOOD, "one.py"), written(tmp_path, GOOD, "two.py")]

    with pytest.raises(Refused, match=r"named 'lab\.two-rounds' already exists"):
        load_policies(twice)
    with pytest.raises(Refused, match=r"cannot be read: No such file"):
        load_policy_file(tmp_path / "none.py")


def test_broken_entry_point_disables_only_its_own_policy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    written(tmp_path, GOOD, "package_of_policies.py")
    monkeypatch.syspath_prepend(tmp_path)
    dist_info = tmp_path / "package_of_policies-1.dist-info"
    dist_info.mkdir()
    written(dist_info, "Name: package-of-policies\nVersion: 1\n", "METADATA")
    offers = {
        "lab.two-rounds": "package_of_policies:TwoRounds",
        "lab.gone": "package_of_policies:Gone",
        "lab.none": "package_of_policies:Stop",
    }
    lines = "\n".join(f"{name} = {place}" for name, place in offers.items())
    written(dist_info, f"[{loader.ENTRY_POINTS}]\n{lines}\n", "entry_points.txt")
    assert len(metadata.entry_points(group=loader.ENTRY_POINTS)) == 3

    registry = load_policies([])

    assert registry.why_not("lab.two-rounds") is None
    assert "cannot be used: package_of_policies:Gone cannot be loaded: " in str(
        registry.why_not("lab.gone")
    )
    assert "is not a subclass of" in str(registry.why_not("lab.none"))


def test_agent_exits_without_traceback_on_invalid_policy_file(tmp_path: Path) -> None:
    path = written(tmp_path, "def decide(:")
    args = [
        *("--node", "node1", "--state-dir", str(tmp_path / "state")),
        *("--network", "lan=127.0.0.1", "--coordinator", "127.0.0.1:1"),
        *("--memory-bytes", "65536", "--policy-file", str(path)),
    ]

    ended = subprocess.run(
        [sys.executable, "-m", "agent", *args], capture_output=True, text=True, timeout=60
    )

    assert ended.returncode == 1
    assert ended.stderr.startswith(f"agent node1: Policy file {path} cannot be used: line 1: ")
    assert "Traceback" not in ended.stderr

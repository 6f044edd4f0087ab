"""The careful scripts, their mutants and the labels of those."""

from pathlib import Path

import yaml

from tests.windows.rehearsal.mutation.mutants import derive_mutants

SCRIPTS = Path(__file__).with_name("scripts")
"""NAME.ps1 is a careful script, NAME.yaml its topology, and NAME.setup.ps1 its set-up file."""

CAREFUL = {
    file.stem: file.with_suffix(".ps1").read_text() for file in sorted(SCRIPTS.glob("*.yaml"))
}
MUTANTS = {
    mutant.name: mutant.text
    for script, text in CAREFUL.items()
    for mutant in derive_mutants(script, text)
}
TEXTS = CAREFUL | MUTANTS
LABELS = {
    name: label
    for name, (label, _) in yaml.safe_load(SCRIPTS.with_name("labels.yaml").read_text()).items()
}

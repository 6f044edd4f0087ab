"""Shared set-up for tests of `lab/bench/experiment/design.py`."""

from lab.bench.experiment.design import load_experiment


def load(folder, text, encoding="utf-8"):
    (folder / "e.yaml").write_text(text, encoding, newline="\r\n")
    return load_experiment(folder / "e.yaml")

import pytest

from lab.errors import TopologyError
from lab.experiment.design import load_experiment


def load(folder, text, encoding="utf-8"):
    (folder / "e.yaml").write_text(text, encoding, newline="\r\n")
    return load_experiment(folder / "e.yaml")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_factors_are_combined_and_fill_placeholders(tmp_path, encoding):
    text = 'fixed: {rate: "{n}MB/s"}\nfactors: {n: [1, 2], compress: [off, zstd]}\nbaseline: {n: 2}'

    found = load(tmp_path, text, encoding)

    assert [case.rate_bytes_per_s for case in found.cases] == [1e6, 1e6, 2e6, 2e6]
    assert found.baseline == "n=2, compress=off"


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("factors: {polcy: [clark]}", "did you mean 'policy'"),
        ("factors: {policy: [lab.none]}", "lab.none"),
        ("factors: {rate: [fast]}", "fast"),
        ("factors: {streams: [1, 1]}", "two cases"),
        ("baseline: other", "other"),
        ("repeats: 1001", "1000"),
    ],
)
def test_invalid_file_is_refused_with_its_line(tmp_path, line, named):
    with pytest.raises(TopologyError, match=f"line 2: .*{named}"):
        load(tmp_path, f"about: x\n{line}\n")


def test_empty_key_has_its_default_and_a_number_may_be_quoted(tmp_path):
    found = load(tmp_path, 'about:\nrepeats: "2"\n')

    assert (found.about, found.repeats) == ("", 2)

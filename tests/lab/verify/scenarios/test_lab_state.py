from lab.verify.scenarios.lab_state import LabState, StoredState, group_by_vm


def standing(node: str, members: tuple[str, ...] = ("n1",), holder: str = "") -> LabState:
    at = group_by_vm([("a", node)] if node else [])
    return LabState(at, at, holder, StoredState({"a": node}, members))


def test_unknown_stored_state_matches_any() -> None:
    silent = LabState({"a": ("n1",)}, {"a": ("n1",)})

    assert standing("n1").matches(silent)
    assert not standing("n2").matches(silent)


def test_membership_is_compared_only_if_a_vm_runs() -> None:
    assert not standing("n1").matches(standing("n1", ()))
    assert standing("").matches(standing("", ()))


def test_witness_comparison_ignores_which_member_holds_it() -> None:
    assert standing("n1", holder="n1").matches(standing("n1", holder="n2"))
    assert standing("n1", holder="n1").matches(standing("n1"))
    assert not standing("n1", holder="n9").matches(standing("n1", holder="n1"))
    assert not standing("n1").matches(standing("n1", holder="n1"))


def test_vm_with_masked_placement_must_still_run_on_its_owner() -> None:
    first, other, lost = standing("n1"), standing("n2"), standing("n3")
    stray = LabState(lost.running_on, lost.copies, "", StoredState({"a": "n2"}, ("n1",)))

    assert first.mask_placement({"a"}).matches(other.mask_placement({"a"}))
    assert not first.mask_placement({"a"}).matches(stray.mask_placement({"a"}))

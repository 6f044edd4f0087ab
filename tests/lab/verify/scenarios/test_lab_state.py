from lab.verify.scenarios.lab_state import LabState, StoredState, group_by_vm


def standing(node: str, members: tuple[str, ...] = ("n1",), holder: str = "") -> LabState:
    at = group_by_vm([("a", node)] if node else [])
    return LabState(at, at, holder, StoredState({"a": node}, members))


def test_what_is_not_known_is_like_everything() -> None:
    silent = LabState({"a": ("n1",)}, {"a": ("n1",)})

    assert standing("n1").matches(silent)
    assert not standing("n2").matches(silent)


def test_members_matter_where_something_runs() -> None:
    assert not standing("n1").matches(standing("n1", ()))
    assert standing("").matches(standing("", ()))


def test_it_matters_that_the_witness_is_held_where_it_has_to_be_and_not_by_which_member() -> None:
    assert standing("n1", holder="n1").matches(standing("n1", holder="n2"))
    assert standing("n1", holder="n1").matches(standing("n1"))
    assert not standing("n1", holder="n9").matches(standing("n1", holder="n1"))
    assert not standing("n1").matches(standing("n1", holder="n1"))


def test_a_vm_that_may_be_anywhere_is_still_where_its_owner_is() -> None:
    one, other, lost = standing("n1"), standing("n2"), standing("n3")
    stray = LabState(lost.running_on, lost.copies, "", StoredState({"a": "n2"}, ("n1",)))

    assert one.mask_placement({"a"}).matches(other.mask_placement({"a"}))
    assert not one.mask_placement({"a"}).matches(stray.mask_placement({"a"}))

"""Layers, whiteouts and links in a container image."""

import pytest

from lab.oci.tree import IMPLIED_FOLDER, BadImage, Tree


def tree_of(*layers):
    tree = Tree()
    for layer in layers:
        tree.layer += 1
        for path, content in layer.items():
            tree.add(path, IMPLIED_FOLDER, content)
    return tree


def files_of(tree):
    return {path: entry.content for path, entry in tree.walk() if isinstance(entry.content, int)}


@pytest.mark.parametrize(
    ("upper", "expected"),
    [
        ({"a/.wh.b": 0}, {"a/c/d": 2}),
        ({".wh.a": 0}, {}),
        ({"./a/": {}}, {"a/b": 1, "a/c/d": 2}),
        ({"a": 3}, {"a": 3}),
        ({"a/.wh..wh..opq": 0, "a/c/new": 3}, {"a/c/new": 3}),
        ({"a/c/new": 3, "a/.wh..wh..opq": 0}, {"a/c/new": 3}),
        ({"a/b": 3, "a/.wh.b": 0}, {"a/b": 3, "a/c/d": 2}),
    ],
)
def test_layer_hides_only_what_lower_layers_have(upper, expected):
    assert files_of(tree_of({"a/b": 1, "a/c/d": 2}, upper)) == expected


@pytest.mark.parametrize("target", ["/etc", "../../../etc"])
def test_link_stays_inside_the_image(target):
    assert files_of(tree_of({"a/link": target}, {"a/link/passwd": 1})) == {"etc/passwd": 1}


def test_hard_link_keeps_its_data_when_the_target_is_replaced():
    tree = tree_of({"a": 1})
    tree.add_hard_link("b", "./a")
    tree.add("a", IMPLIED_FOLDER, 2)
    assert files_of(tree) == {"a": 2, "b": 1}


def test_loop_of_links_is_refused():
    with pytest.raises(BadImage, match="loop"):
        tree_of({"a": "b", "b": "a", "a/file": 1})

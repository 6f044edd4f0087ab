"""Where `hvlab up` and `hvlab doctor` look for etcd."""

from lab.deploy.etcd import installed_executable


def test_etcd_on_the_path_is_used_unless_the_system_has_one(tmp_path, monkeypatch):
    system, own = tmp_path / "system", tmp_path / "own"
    system.mkdir()
    own.mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", "own")
    assert installed_executable(str(system)) is None

    (own / "etcd").touch(0o755)
    assert installed_executable(str(system)) == str(own / "etcd")

    (system / "etcd").touch(0o755)
    assert installed_executable(str(system)) == str(system / "etcd")

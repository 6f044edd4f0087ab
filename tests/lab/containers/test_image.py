from lab.containers.debian import LOCK, requirements_for
from lab.containers.image import resolve_dependencies

REQUIREMENTS = {
    "aiohttp": [
        "attrs>=17",
        "async_timeout<6; python_version < '3.11'",
        'brotli; extra == "speed"',
    ],
    "attrs": ["aiohttp"],
    "brotli": [],
    "numpy": [],
}


def test_image_gets_only_the_required_transitive_dependencies() -> None:
    assert resolve_dependencies(["AioHTTP>=3.14", "numpy>=2.4"], REQUIREMENTS.get) == [
        "aiohttp",
        "attrs",
        "numpy",
    ]


def test_offline_build_gets_the_packages_for_the_python_of_its_base():
    lock = "a==1 ; python_full_version < '3.12'\na==2 ; python_full_version >= '3.12'\n"

    settled = requirements_for(lock, "3.13")

    assert settled == "a==1 ; os_name != 'posix'\na==2 ; os_name == 'posix'\n"
    assert "_version" not in requirements_for(LOCK.read_text(), "3.13")

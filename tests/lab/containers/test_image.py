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

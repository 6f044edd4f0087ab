"""Builds the site, and fails on a broken link or anchor. `make manual` runs it."""

import argparse
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from tests.rigs.manual.markdown import unescape_bars
from tests.rigs.manual.site import mermaid, references
from tests.rigs.manual.site.navigation import navigation
from tests.rigs.manual.site.sources import BrokenLink, Sources

HERE = Path(__file__).parent
ROOT = HERE.parents[3]


def write_sources(sources: Sources, folder: Path) -> None:
    texts = sources.pages | sources.listings
    for page in references.GENERATORS:
        texts[page] = references.complete(page, texts[page])
    shutil.copytree(HERE / "assets", folder / "assets")
    (folder / mermaid.MODULES_SCRIPT).write_text(mermaid.modules_script(), encoding="utf-8")
    for page, text in texts.items():
        (folder / page).parent.mkdir(parents=True, exist_ok=True)
        converted = mermaid.with_scripts(page, unescape_bars(text))
        (folder / page).write_text(converted, encoding="utf-8")
    for image in sources.images:
        (folder / image).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(ROOT / image, folder / image)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("zensical", type=Path, help="Zensical's program")
    parser.add_argument("output", type=Path, help="the folder for its sources and the site")
    options = parser.parse_args()
    try:
        sources = Sources(ROOT)
    except BrokenLink as error:
        print(f"manual: {error}", file=sys.stderr)
        return 1

    config = yaml.safe_load((HERE / "site.yml").read_text(encoding="utf-8"))
    config["nav"] = navigation(sources.pages)
    sources_folder = options.output / config["docs_dir"]
    if sources_folder.exists():
        shutil.rmtree(sources_folder)
    write_sources(sources, sources_folder)
    config_file = options.output / "mkdocs.yml"
    config_file.write_text(yaml.safe_dump(config), encoding="utf-8")

    argv = [options.zensical, "build", "--clean", "--strict", "--config-file", config_file]
    if subprocess.run(argv).returncode != 0:
        return 1
    print(f"manual: open {options.output / config['site_dir'] / 'index.html'} in a browser")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""Collect the licences of the bundle's libraries, and the references to their sources, from their conda packages."""

import json
import pathlib
import re
import shutil
import sys
import textwrap
from typing import Any

GPL_3 = re.compile(rb'\s*GNU GENERAL PUBLIC LICENSE\s+Version 3,')


def describe_source(package: dict[str, Any], recipe: pathlib.Path) -> str:
    """Quote the section `source` of the rendered recipe, which has the upstream URL, its checksum and the patches."""
    text = ''.join(path.read_text(encoding='utf-8') for path in (recipe / 'rendered_recipe.yaml', recipe / 'meta.yaml')
                   if path.exists())
    section = re.search(r'(?m)^( *)source:\n(?:\1[ -].*\n)+', text)
    if not section or '://' not in section[0]:
        sys.exit(f"licences.py: the recipe of {package['fn']} names no source; choose another build in bundle.sh")
    return (f"licence: {package['license']}\nbinary: {package['fn']} of conda-forge\n{textwrap.dedent(section[0])}\n"
            'The directory "recipe" has the patches and the scripts with which conda-forge built this source.\n'
            'peerexec has stripped the library, and has changed only its name and the names and paths of its '
            'dependencies.\n')


def copy_package(package: dict[str, Any], prefix: pathlib.Path, to: pathlib.Path) -> None:
    info = pathlib.Path(package['extracted_package_dir'], 'info')
    if not (info / 'recipe').is_dir():
        sys.exit(f"licences.py: micromamba's cache no longer has {info}; delete {prefix}, and build again")
    shutil.copytree(info / 'licenses', to) if (info / 'licenses').is_dir() else to.mkdir()
    for name in package['files']:  # the packages of GCC install their licence instead
        if name.startswith('share/licenses/'):
            shutil.copy(prefix / name, to)
    if not any(to.iterdir()):
        sys.exit(f"licences.py: {package['fn']} has no licence text; choose another build in bundle.sh")
    (to / 'SOURCE').write_text(describe_source(package, info / 'recipe'), encoding='utf-8')
    shutil.copytree(info / 'recipe', to / 'recipe')


def find_gpl_3(directory: pathlib.Path, pattern: str) -> list[pathlib.Path]:
    return [path for path in sorted(directory.glob(pattern)) if path.is_file() and GPL_3.match(path.read_bytes())]


def copy(prefix: pathlib.Path, used: set[str], to: pathlib.Path) -> None:
    """Make a directory for each package of `prefix` that contains one of the used files."""
    to.mkdir(parents=True)
    packages = [json.loads(path.read_text(encoding='utf-8')) for path in (prefix / 'conda-meta').glob('*.json')]
    directories = {to / f"{package['name']}-{package['version']}": package for package in packages
                   if not used.isdisjoint(package['files'])}
    for directory, package in directories.items():
        copy_package(package, prefix, directory)
    # The LGPL 3 and GCC's exception only amend the GPL 3, whose text some packages leave out. Nettle's has it.
    for directory, package in directories.items():
        if 'GPL-3.0' in package['license'] and not find_gpl_3(directory, '*'):
            if not (texts := find_gpl_3(to, '*/*')):
                sys.exit(f"licences.py: {package['fn']} needs the text of the GPL 3, which no bundled package has")
            shutil.copy(texts[0], directory / 'GPL-3')

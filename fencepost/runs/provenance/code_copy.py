"""Decides which files of the code under test a run stores in `code/`, and copies them.

Runs are uploaded, findings committed and audits published, so a file needs a reason to be stored:

1. The adapter lists it under `sources`.
2. Git tracks it.
3. Git does not ignore it, and it is source code or a build file, or a command names it. This covers a new adapter
   that has not been added yet, and a directory without Git.

Whatever the reason, a secret (`secret_files`) or a hidden file is never stored, and a link that leads out of the
project is followed only to source code.
"""

from __future__ import annotations

import os
import re
from collections.abc import Container, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from cluster import code_identity
from fencepost.basics import secret_files
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.provenance import source_files
from fencepost.scenario import replay_code_lookup

#: A program's sources are copied into each run directory only up to this size.
PROGRAM_BYTES_MAX = 20_000_000
#: A larger file that is left out anyway is not searched for a secret.
SUSPECT_BYTES_MAX = 100_000
#: A message names this many files.
NAMED_MAX = 5

_SOURCE = re.compile(
    r".*\.(py|pyi|lua|sql|sh|bash|go|rs|java|kt|kts|scala|clj|groovy|gradle|js|mjs|cjs|ts|mts|php|rb|pl|pm|c|cc|cpp|h"
    r"|hpp|cs|csproj|fs|ex|exs|erl|hs|ml|swift|zig|proto|cmake|mk|gemspec|sbt)"
    r"|go\.(mod|sum|work)|Cargo\.(toml|lock)|pom\.xml|package(-lock)?\.json|tsconfig\.json|composer\.(json|lock)"
    r"|(yarn|mix|Gemfile)\.lock|Gemfile|(GNUm|M|m)akefile|CMakeLists\.txt|pyproject\.toml|deps\.edn|gradlew|mvnw"
)


@dataclass
class CodeCopy:
    """Fills a run's `code/` directory.

    `secrets` and `omitted` map the files that were left out, by the paths they would have had there, to the reasons.
    """

    folder: RunFolder
    password_files: Sequence[Path] = ()
    secrets: dict[str, str] = field(default_factory=dict)
    omitted: dict[str, str] = field(default_factory=dict)

    def add(
        self,
        part: str,
        root: Path,
        main: Path,
        files: Sequence[Path],
        *,
        declared: bool = False,
        named: Container[Path] = (),
    ) -> list[Path]:
        """Copy those of the files under `root` that may be stored to `code/part`, and return them. Raises OSError.

        `main` is the adapter or module. `declared` is whether the user listed the files, and `named` has those that the
        user's commands mention.
        """
        # What an earlier run stored was selected then, when Git could still be asked.
        declared = declared or replay_code_lookup.run_containing(root) is not None
        project = _Project(root, main, [main, *files] if set(files) - {main} and not declared else ())
        kept = []
        for file in files:
            name = _name(part, root, file)
            why = None if file == main else project.objection(file, wanted=declared or file in named)
            secret = self._secret(file, is_main=file == main, is_stored=why is None)
            if secret is not None:
                self.secrets[name] = secret
            elif why is not None:
                self.omitted[name] = why
            else:
                kept.append(file)
        if sum(file.stat().st_size for file in kept) > PROGRAM_BYTES_MAX:
            why = f"the sources exceed {PROGRAM_BYTES_MAX // 10**6} MB"
            self.omitted |= {_name(part, root, file): why for file in kept if file != main}
            kept = [file for file in kept if file == main]
        (self.folder.code / part).mkdir(parents=True, exist_ok=True)
        source_files.copy(kept, root, self.folder.code / part)
        return kept

    def _secret(self, file: Path, *, is_main: bool, is_stored: bool) -> str | None:
        """Return why a file must not be published, or None."""
        if is_main:
            return secret_files.suspicious_content(file)
        is_searched = is_stored or file.stat().st_size <= SUSPECT_BYTES_MAX
        return secret_files.suspicion(file, self.password_files) if is_searched else None

    def add_wheel(self, part: str, wheel: Path) -> None:
        """Copy a wheel to `code/part`, unless it contains a secret. Raises OSError."""
        if (secret := secret_files.suspicious_content(wheel)) is not None:
            self.secrets[f"{part}/{wheel.name}"] = f"has a file that {secret}"
        else:
            source_files.copy([wheel], wheel.parent, self.folder.code / part)

    def to_dict(self) -> dict[str, dict[str, str]]:
        """Return the `left_out` section of versions.json."""
        return {"secrets": self.secrets, "others": self.omitted}


def left_out(folder: RunFolder, *kinds: str) -> str | None:
    """Describe the files that a run did not store, of these kinds ("secrets", "others"); None if there are none."""
    section = folder.section("left_out")
    files = [one for kind in kinds if isinstance(section.get(kind), dict) for one in section[kind].items()]
    named = [f"{name.partition('/')[2]} ({why})" for name, why in files[:NAMED_MAX]]
    more = f" and {len(files) - NAMED_MAX} more, listed in {folder.versions.name}" if files[NAMED_MAX:] else ""
    return ", ".join(named) + more if files else None


def _name(part: str, root: Path, file: Path) -> str:
    return f"{part}/{file.relative_to(root).as_posix() if file.is_relative_to(root) else file.name}"


class _Project:
    """The directory or Git repository that the code comes from. Git is asked only about the files in `doubtful`."""

    def __init__(self, root: Path, main: Path, doubtful: Sequence[Path]) -> None:
        self._root = root
        self._top = code_identity.repository_of(root) or root.resolve()
        self._tracked: set[Path] = set()
        #: An untracked repository inside this one is listed as a directory.
        self._not_ignored: set[Path] = set()
        if doubtful:
            # Listing all of a large repository is slow, and links may lead anywhere in it.
            real = (file.resolve().parent for file in doubtful)
            scope = os.path.commonpath([root.resolve(), *(one for one in real if one.is_relative_to(self._top))])
            self._tracked = self._listed("--cached", "--recurse-submodules", "--", scope)
            self._not_ignored = self._tracked | self._listed("--others", "--exclude-standard", "--", scope)
        # If Git ignores the adapter itself, the repository is not this code's.
        self._in_git = self._known(main.resolve())

    def objection(self, file: Path, *, wanted: bool) -> str | None:
        """Return why a file has no place in the copy, or None. `wanted` is whether the user asked for it."""
        real = file.resolve()
        if real.name.startswith(".") or any(part.startswith(".") for part in file.relative_to(self._root).parts):
            return "hidden"
        is_source = _SOURCE.fullmatch(real.name) is not None
        if not real.is_relative_to(self._top):
            return None if is_source else "a link that leaves the project"
        if real in self._tracked:
            return None
        if self._in_git and not self._known(real):
            return "ignored by Git"
        return None if wanted or is_source else "not source code, nor in Git or `sources`"

    def _known(self, real: Path) -> bool:
        return not self._not_ignored.isdisjoint((real, *real.parents))

    def _listed(self, *options: str) -> set[Path]:
        names = code_identity.git(self._top, "ls-files", "-z", *options).split("\0")
        return {Path(os.path.normpath(self._top / name)) for name in names if name}

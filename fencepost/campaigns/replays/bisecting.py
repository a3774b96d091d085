"""Makes one step of `git bisect run` test the commit that is checked out, often enough to tell good from bad.

A wrong answer at a single step blames an innocent commit, and nothing shows it. There are two ways to give one: to test
an image that was built from another commit, and to call a commit good after fewer runs than its bug needs.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from cluster.code_identity import git, repository_of
from fencepost.basics.exits import Exit, UserError
from fencepost.campaigns.replays.decision import Replay
from fencepost.scenario import Scenario, adapters, container_replay, prebuilt_images

#: The exit code that tells `git bisect run` to skip a commit.
SKIP = 125
#: What a shell exits with if it cannot start the command.
_NOT_STARTED = (126, 127)


def build(command: str) -> bool:
    """Run the user's build command, and return whether it succeeded. Raises UserError if it cannot be started."""
    code = subprocess.run(command, shell=True, stdout=sys.__stderr__, check=False).returncode
    if code in _NOT_STARTED:
        raise UserError(f"--build: the shell could not start {command!r}")
    return code == 0


def expect_current_images(scenario: Scenario, warn: Callable[[str], object], *, built: bool) -> None:
    """Raise UserError if the project's own image is older than the checkout. `warn` of any other that is.

    With `built`, the user's build command has just run. It may have had no reason to touch the image.
    """
    repository = repository_of(Path.cwd())
    if repository is None or scenario.deployment is None:
        return
    state = repository / git(repository, "rev-parse", "--git-dir")
    # Where references are kept in a reftable, the file HEAD never changes.
    checkout_s = max(file.stat().st_mtime for file in (state / "HEAD", *state.glob("reftable/tables.list")))
    old = [one for one in prebuilt_images.of(scenario, repository) if one.tagged_s < checkout_s]
    if own := [one for one in old if one.own]:
        stale = f"the image {own[0].name} was not built after this commit was checked out"
        if not built:
            raise UserError(
                f"--bisect: {stale}, so every step would test the same code. Rebuild it at each step with"
                f" --build {own[0].build_command(Path.cwd()) or 'COMMAND'!r}, or give its service a `build` in the"
                " Compose file. If the image does not depend on this repository, pass --build true"
            )
        warn(f"{stale}, although --build ran; check that the command sets this tag")
    elif old and not built:
        warn(f"every step tests the same {', '.join(one.name for one in old)}; to rebuild at each step, use --build")


def stored_code(scenario: Scenario) -> str | None:
    """Return why a replay would not test the commit that is checked out; None if it would."""
    if adapters.uses_stored_code(scenario):
        return f"{scenario.path} would test the code stored with it, not this commit; add `--subject .`"
    if container_replay.uses_stored_project(scenario):
        return f"{scenario.path} would test the Compose project stored with it: this commit has none"
    return None


def exit_code(replay: Replay) -> int:
    """Return bad, good or `SKIP`. Another bug may hide this one, and must not be bisected in its place."""
    return replay.exit if replay.seen or replay.exit is Exit.VALID else SKIP

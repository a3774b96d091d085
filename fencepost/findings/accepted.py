"""Findings that a team has accepted, in a file that goes through code review.

accepted:
  - signature: f7c1e02a
    reason: leases follow the wall clock, as the runbook says
    until: 2027-03-01          # a date, or the version that fixes it; default: no expiry
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime
from pathlib import Path

from packaging.version import InvalidVersion, Version

from checker.claims import asserted
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.findings.finding import TrackedBug
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.same_bug import gravity
from fencepost.results.bugs.signature import Signature
from fencepost.scenario.syntax.yaml_document import InvalidValueError, Item, open_yaml

FIELDS = ("signature", "reason", "until")
_AN_END = "a date as YYYY-MM-DD, or a version such as 1.2"
_DATE = re.compile(r"(\d{4})([-/])(\d\d?)\2(\d\d?)([T ]\d.*)?")
#: Malformed or ambiguous dates, which would otherwise be taken for versions that are never reached.
_DATE_LIKE = re.compile(r"\d+[-/,]\s*\d.*|\d\d?\.\d\d?\.\d{4}|.*\s20\d\d|\d+\s.*|\d+[dhwmy]")
_FIRST_YEAR = 1990


@dataclass(frozen=True, slots=True)
class Accepted:
    signature: str
    reason: str
    until: str | None = None

    def is_overdue(self, today: date) -> bool:
        """Return whether `until` is a date that has passed."""
        day = _date(self.until or "")
        return day is not None and day < today

    def holds(self, today: date, version: str, server: str = "") -> bool:
        """Return whether the acceptance has not expired.

        If `until` is a date, it is the last valid day. If it is a version, the acceptance applies while `version`, that
        of the code under test, is older. If it names the server, such as "etcd 3.6", `server` is compared instead.
        """
        if self.until is None:
            return True
        if (day := _date(self.until)) is not None:
            return today <= day
        name = f"{self.until.split()[0]} "
        end = _version(self.until)
        # A library may have its server's name, as redis does.
        names_server = server.startswith(name) and not version.startswith(name)
        current = _version(server if names_server else version)
        if end is None or current is None:
            return False
        if end.major >= _FIRST_YEAR > current.major:  # 2027.03.01, for a subject without calendar versions
            day = _date(self.until.replace(".", "-"))
            return day is not None and today <= day
        if end.is_prerelease:
            return current < end
        # A release candidate is expected to have the fix for its release.
        return Version(current.base_version) < end


def load(path: Path) -> Mapping[str, Accepted]:
    """Read a file of accepted findings, and return its entries by signature. Raises ScenarioError."""
    root = open_yaml(path, "a list of accepted bugs")
    fields = root.top_fields(("accepted",))
    found: tuple[Accepted, ...] = fields.need("accepted", _all, (), "a list of bugs")
    root.document.finish()
    return {one.signature: one for one in found}


def of(findings: Iterable[TrackedBug], accepted: Mapping[str, Accepted], today: date) -> set[str]:
    """Return the IDs of the findings that their latest suite run saw, and only under bug IDs that are accepted."""
    valid = in_force(findings := list(findings), accepted, today)
    return {finding.id for finding in findings if all((finding.id, name) in valid for name in finding.latest_ids)}


def in_force(findings: Sequence[TrackedBug], accepted: Mapping[str, Accepted], today: date) -> set[tuple[str, str]]:
    """Return the finding's ID and the bug ID of each unexpired acceptance that applies to the latest suite run."""
    entries = matched(findings, accepted)
    valid = set()
    for finding in findings:
        # What was accepted has been fixed, so its return is a regression.
        if not (last := finding.nights[-1]).seen or finding.has_returned:
            continue
        listed = entries.keys() & {finding.id, *(other.signature.id for other in finding.further)}
        own = {name for name in listed if entries[name].holds(today, last.version, last.server)}
        for name in finding.latest_ids:
            if name in own or any(covers(finding.claim_of(other), finding.claim_of(name)) for other in own):
                valid.add((finding.id, name))
    return valid


def covers(accepted_claim: str, claim: str) -> bool:
    """Return whether accepting one symptom of a bug accepts another symptom of it: only if that is milder."""
    return gravity(claim) < gravity(accepted_claim)


def matched(findings: Sequence[TrackedBug], accepted: Mapping[str, Accepted]) -> dict[str, Accepted]:
    """Return the acceptance that applies to each of the findings' bug IDs.

    An ID of an earlier release applies to the stored finding with that ID. If there is none, as in a fresh store, it
    applies to each finding that would have had that ID. A stored broad finding is also accepted by the narrower IDs of
    all the causes that it showed last.
    """
    entries = {}
    for finding in findings:
        stored = {other.id for other in findings} | _taken(finding, findings)
        for bug_id, names in _accepting_ids(finding, stored, accepted):
            if (name := next((name for name in names if name in accepted), None)) is not None:
                entries[bug_id] = accepted[name]
    return entries


def _taken(finding: TrackedBug, findings: Sequence[TrackedBug]) -> set[str]:
    """Return the former IDs of the expectations that failed before this one did. All expectations shared those."""
    if finding.signature.claim != asserted.CLAIM:
        return set()
    began = finding.first.time, finding.first.suite
    older = (other for other in findings if (other.first.time, other.first.suite) < began)
    return {name for other in older if other.first.suite != finding.first.suite for name in other.former_ids}


def _accepting_ids(
    finding: TrackedBug, stored: set[str], accepted: Mapping[str, Accepted]
) -> Iterator[tuple[str, list[str]]]:
    """Yield each of a finding's bug IDs with the IDs that accept it, the most exact first."""
    former = [*finding.former_ids, replace(finding.signature, library="").id]
    names = [finding.id, finding.signature.id, *_unclaimed(former, finding.signature, stored)]
    if finding.by_story is not None:
        names.insert(0, finding.by_story.id)
    if all(name in accepted for name in finding.last_seen.causes):
        names += finding.last_seen.causes
    yield finding.id, names
    of_others = stored - {finding.id}
    for further in finding.further:
        own = further.signature.id
        inherited = [finding.by_story.id] if finding.by_story and finding.id in further.former_ids else []
        yield own, [own, *inherited, *_unclaimed(further.former_ids, further.signature, of_others)]


def _unclaimed(former: Sequence[str], signature: Signature, stored: set[str]) -> list[str]:
    """Return the former IDs that still accept a signature. That of a search covered all its bugs, and so it stays."""
    return [name for name in former if signature.needs or name not in stored]


def of_violation(violation: Bug, run: RunFolder, accepted: Mapping[str, Accepted]) -> Accepted | None:
    """Return the unexpired acceptance of a violation in the directory `run`, or None. No store is consulted."""
    release, _, server = newest([run])
    entries = (accepted[name] for name in (violation.signature.id, *violation.former_ids) if name in accepted)
    return next((entry for entry in entries if entry.holds(datetime.now(UTC).date(), release, server)), None)


def line(signature: str) -> str:
    """Return the line of an accepted file that accepts a signature's ID, once its reason is filled in."""
    return f"- {{signature: {signature}, reason: WHY}}"


def narrower_ids(old: str, causes: Sequence[Signature]) -> str:
    """Return a note that the ID `old` is broad, with the IDs of the causes that it stands for."""
    causes = list({cause.id: cause for cause in reversed(causes)}.values())[::-1]
    spans = f"spans {len(causes)} causes" if len(causes) > 1 else "can span several causes"
    listed = "; ".join(f"{one.id} ({vocabulary.bug(one.claim)}: {one.when})" for one in causes)
    return f"{old} is an ID of an earlier release, and {spans}. To accept no others, replace it with: {listed}"


def split_off(finding: str, old: str) -> str:
    """Return a note that a finding which is not accepted was part of the accepted ID `old` of an earlier release."""
    return (
        f"{finding} was part of the accepted {old} in an earlier release, and now has an ID of its own. If it is the"
        f" same bug, accept it too: {line(finding)}"
    )


def newest(runs: Sequence[RunFolder]) -> tuple[str, str, str]:
    """Return the newest tested release, its revision and the newest server version among the runs.

    These determine whether an acceptance has expired.
    """
    server = max((str(run.section("system").get("version", "")) for run in runs), key=version_key)
    subjects = filter(None, (run.subject() for run in runs))
    subject = max(subjects, key=lambda one: version_key(one.release), default=None)
    return (server, "", server) if subject is None else (subject.release, subject.revision or "", server)


def version_key(release: str) -> Version:
    """Return a key that sorts texts such as "mylock 1.2" by version."""
    return _version(release) or Version("0")


def _all(item: Item) -> tuple[Accepted, ...]:
    return item.each("findings", _accepted)


def _accepted(item: Item) -> Accepted:
    fields = item.fields(FIELDS)
    return Accepted(
        fields.need("signature", lambda one: one.text("a bug ID"), "", "a bug ID"),
        fields.need("reason", lambda one: one.text("why it is accepted"), "", "why it is accepted"),
        fields.get("until", _until, None),
    )


def _until(item: Item) -> str:
    text = item.text(_AN_END).strip()
    if _date(text) is None and (_DATE_LIKE.fullmatch(text) or _version(text) is None):
        raise InvalidValueError(item.found(), _AN_END)
    return text


def _date(text: str) -> date | None:
    found = _DATE.fullmatch(text)
    try:
        return date.fromisoformat(text) if found is None else date(int(found[1]), int(found[3]), int(found[4]))
    except ValueError:
        return None


def _version(text: str) -> Version | None:
    """Return the first dotted version in a text such as "mylock 1.2rc1", or else its trailing number."""
    found = re.search(r"(\d+(?:\.\d+)+)[\w.+-]*", text) or re.search(r"(?<!\S)v?(\d+)$", text)
    if found is None:
        return None
    try:
        return Version(found[0])
    except InvalidVersion:
        return Version(found[1])

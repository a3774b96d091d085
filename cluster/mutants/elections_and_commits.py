"""Mutants that break the election and commit rules."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from cluster.node.core import Core
from cluster.node.follower_progress import Progress
from cluster.node.messages import HardState, VoteReply, VoteRequest
from cluster.node.raft import Raft, Role


class VoteNotPersisted(Core):
    class raft_type(Raft):
        def _state_to_save(self) -> HardState:
            return HardState(self.term, None, self.instance_id)


class TermNotPersisted(Core):
    """Never persists a new term, so after a restart the node is back in the term that it had at start-up."""

    class raft_type(Raft):
        def __init__(self, *parts: Any, **named: Any) -> None:
            super().__init__(*parts, **named)
            self._found_term = self.term

        def _state_to_save(self) -> HardState:
            return HardState(self._found_term, self.hard_state.vote, self.instance_id)


class VotesTwice(Core):
    class raft_type(Raft):
        def _may_vote_for(self, sender: str, request: VoteRequest) -> bool:
            recent = (request.last_term, request.last_index) >= (self.log.last_term, self.log.last_index)
            return recent and request.term >= self.term


class CountsVotesTwice(Core):
    """Counts a duplicated vote as another node's."""

    class raft_type(Raft):
        def _campaign(self, *, pre: bool, transfer: bool = False) -> None:
            self._counted = 0
            super()._campaign(pre=pre, transfer=transfer)

        def _count_vote(self, voter: str) -> None:
            self._counted += 1
            if self._counted >= self.members.quorum:
                self._votes |= set(self.members.voters)
            super()._count_vote(voter)


class CountsLateVotes(Core):
    """Counts a vote from an earlier term in the current election."""

    class raft_type(Raft):
        def _on_vote_reply(self, sender: str, reply: VoteReply) -> None:
            super()._on_vote_reply(sender, replace(reply, term=self.term + self._pre) if reply.granted else reply)


class CommitWithMinority(Core):
    class raft_type(Raft):
        def _majority(self, reached: dict[str, int]) -> int:
            return max(reached.values())


class NeverStepsDown(Core):
    """Keeps leading despite a later term or a lost majority, and accepts replies from any term."""

    class raft_type(Raft):
        def _quorum_heard(self) -> bool:
            return True

        def _heard_from(self, sender: str, term: int, round: int, instance_id: int) -> Progress | None:
            leads = self.role is Role.LEADER
            return super()._heard_from(sender, self.term if leads else term, round, instance_id)


class DeafLeaderStays(Core):
    """Keeps leading without hearing a majority. While the others still hear it, they elect no new leader."""

    class raft_type(Raft):
        def _quorum_heard(self) -> bool:
            return True


class NoPreVote(Core):
    """Skips Raft's pre-vote, so it raises its term without asking whether it could win."""

    class raft_type(Raft):
        def _campaign(self, *, pre: bool, transfer: bool = False) -> None:
            super()._campaign(pre=False, transfer=transfer)


class NoNoop(Core):
    """Starts its term without a no-op and assumes that its commit index is current."""

    class raft_type(Raft):
        def _open_term(self) -> None:
            self.term_start = self.commit


class OlderTermCommit(Core):
    class raft_type(Raft):
        def _may_commit(self, index: int) -> bool:
            return True

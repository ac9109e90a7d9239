use super::*;
use crate::fixtures::vote;
use crate::raft_types::leader_id;
use crate::wire::bounds::{END, TERM_JUMP_MAX};

/// Nodes keep every higher term, so one answer must not use up the terms of a group.
#[test]
fn an_answer_with_a_term_far_ahead_is_refused() {
    let vote = |term| Vote { leader_id: leader_id(term, 1), committed: false };
    let asked = VoteRequest::new(vote(3), None);
    let check = |term, logged| {
        let last_log_id = Some(LogId::new(leader_id(logged, 1), 9));
        check_vote(&asked, VoteResponse { vote: vote(term), vote_granted: false, last_log_id })
    };
    check(3 + TERM_JUMP_MAX, 3 + TERM_JUMP_MAX).unwrap();
    for (term, logged) in [(4 + TERM_JUMP_MAX, 3), (3, 4 + TERM_JUMP_MAX), (END - 1, END - 1)] {
        let refused = check(term, logged).unwrap_err();
        assert!(matches!(refused, RPCError::Network(_)), "{refused}");
    }
}

/// Heartbeat answers are checked in the same way. openraft would panic on a conflict without an entry.
#[test]
fn an_answer_to_a_heartbeat_is_checked_against_the_request() {
    let at = |index| Some(LogId::new(leader_id(3, 1), index));
    let asked = |prev_log_id| AppendEntriesRequest {
        vote: vote(3),
        prev_log_id,
        entries: Vec::new(),
        leader_commit: None,
    };
    let check = |prev, answer| check_append(&asked(prev), answer);
    use AppendResponse::{Conflict, HigherVote, PartialSuccess, Success};
    assert_eq!(check(at(7), Success).unwrap(), Ok(at(7)));
    assert_eq!(check(at(7), PartialSuccess(at(7))).unwrap(), Ok(at(7)));
    let higher = vote(3 + TERM_JUMP_MAX);
    assert_eq!(check(at(7), HigherVote(higher)).unwrap(), Err(AppendError::HigherVote(higher)));
    assert_eq!(check(at(7), Conflict).unwrap(), Err(conflict(at(7).unwrap())));
    for (prev, answer) in [
        (at(7), PartialSuccess(at(6))),
        (at(7), PartialSuccess(at(8))),
        (None, PartialSuccess(at(0))),
        (at(7), HigherVote(vote(4 + TERM_JUMP_MAX))),
        (None, Conflict),
    ] {
        let checked = check(prev, answer);
        assert!(matches!(checked, Err(RPCError::Network(_))), "{checked:?}");
    }
}

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

const STEP: Duration = Duration::from_millis(50);
/// Steps between two attempts over a link of 300 ms.
const ATTEMPT: u32 = 14;

/// The member at this place.
fn contender(place: u8, precedence: Precedence) -> Contender {
    let yields_to = match precedence {
        Precedence::Revocation(_) => precedence.max(Precedence::Revocation(place.into())),
        _ => precedence,
    };
    Contender { member: MemberId::from_bytes([place; 16]), precedence, yields_to }
}

fn writer(place: u8) -> Contender {
    contender(place, Precedence::Write)
}

/// A commit of the stolen device, or of one of those that it has added from place 3 on.
fn of_thief(rng: &mut StdRng, stolen: u8, oldest_target: usize) -> Contender {
    let place = if rng.random() { stolen } else { rng.random_range(3..40) };
    let revocation = Precedence::Revocation(rng.random_range(oldest_target..40));
    contender(place, if rng.random() { revocation } else { Precedence::Write })
}

#[test]
fn a_remedy_wins_by_its_third_attempt_whatever_a_thief_sends() {
    for seed in 0..300 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (own, stolen): (u8, u8) = if rng.random() { (0, 2) } else { (2, 0) };
        let remedies =
            [Precedence::Recovery, Precedence::Revoker, Precedence::Revocation(stolen.into())];
        let owner = contender(own, remedies[seed as usize % 3]);
        let (mut contest, mut now) = (Contest::default(), Instant::now());
        let (mut steps, mut losses): (u32, u32) = (rng.random_range(1..400), 0);
        loop {
            let mut has_moved = losses == 0;
            for _ in 0..steps {
                now += STEP;
                contest.note_loss(of_thief(rng, stolen, 0), now);
                has_moved |= contest.admit(of_thief(rng, stolen, 3), now);
            }
            if !has_moved {
                break;
            }
            contest.note_loss(owner, now);
            (steps, losses) = (ATTEMPT, losses + 1);
            let is_device = owner.precedence > Precedence::Revoker;
            assert!(losses <= 1 + u32::from(is_device), "seed {seed}");
        }
        assert!(contest.admit(owner, now), "seed {seed}");
    }
}

#[test]
fn a_recovery_code_goes_before_a_revoker() {
    let (mut contest, now) = (Contest::default(), Instant::now());
    let both = [contender(1, Precedence::Revoker), contender(2, Precedence::Recovery)];

    both.into_iter().for_each(|loser| contest.note_loss(loser, now));

    assert_eq!(both.map(|contender| contest.admit(contender, now)), [false, true]);
    assert!(contest.admit(writer(0), now + REMEDY_TURN), "unused turns end");
}

#[test]
fn writers_that_keep_losing_get_their_turns_in_order() {
    let (mut contest, start) = (Contest::default(), Instant::now());
    let passing = |contest: &mut Contest, step: u32| {
        [0, 1, 2].map(|place| contest.admit(writer(place), start + step * STEP))
    };
    let lose = |contest: &mut Contest, place: u8, step: u32| {
        contest.note_loss(writer(place), start + step * STEP)
    };

    lose(&mut contest, 1, 0);
    lose(&mut contest, 2, 0);
    assert_eq!(passing(&mut contest, 0), [true; 3], "one loss is ordinary");
    lose(&mut contest, 1, 10);
    lose(&mut contest, 2, 10);
    assert_eq!(passing(&mut contest, 10), [false, true, false]);
    contest.end_writes(|member| member == writer(1).member, start + 11 * STEP);
    assert_eq!(passing(&mut contest, 11), [true; 3]);
    for (place, step) in [(1, 12), (1, 22), (2, 22)] {
        lose(&mut contest, place, step);
    }
    assert_eq!(passing(&mut contest, 22), [false, false, true]);
}

/// The milliseconds for which another writer waits, after a member has lost at these times and then falls silent.
fn stall_ms(precedence: Precedence, losses_ms: &[u64]) -> u128 {
    let (mut contest, start) = (Contest::default(), Instant::now());
    let mut lost_at = start;
    for ms in losses_ms {
        lost_at = start + Duration::from_millis(*ms);
        contest.note_loss(contender(1, precedence), lost_at);
    }
    let mut stall = Duration::ZERO;
    while !contest.admit(writer(0), lost_at + stall) {
        stall += STEP;
    }
    stall.as_millis()
}

#[test]
fn only_a_writer_that_keeps_trying_holds_back_others() {
    let stall = |losses_ms: &[u64]| stall_ms(Precedence::Write, losses_ms);

    assert_eq!(stall(&[0, 20, 60, 140]), 0, "near writers settle it among themselves");
    assert_eq!(stall(&[0, 2_000, 4_000]), 0, "separate calls, each of which gives up");
    assert_eq!(stall(&[0, 100, 200, 300, 400, 500]), 1_000);
    assert_eq!(stall(&[0, 700]), 1_400, "a link of 300 ms");
    assert_eq!(stall(&[0, 2_000, 4_000, 6_000]), 4_000, "a very slow link");
}

#[test]
fn a_remedy_gets_a_long_turn_only_after_a_short_one() {
    for remedy in [Precedence::Recovery, Precedence::Revoker, Precedence::Revocation(0)] {
        assert_eq!(stall_ms(remedy, &[0]), 2_000, "{remedy:?}");
        assert_eq!(stall_ms(remedy, &[0, 3_000]), 5_000, "{remedy:?}");
    }
    assert_eq!(stall_ms(Precedence::Revocation(0), &[0, 3_000, 9_000]), 0, "a device rests");
}

#[test]
fn turns_that_devices_never_use_do_not_stop_a_writer() {
    for seed in 0..100 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (mut contest, start) = (Contest::default(), Instant::now());
        let (rate, mut passed_at): (f64, _) = (rng.random(), start);
        for now in (0..2_000_u32).map(|step| start + step * STEP) {
            if rng.random_bool(rate) {
                contest.note_loss(of_thief(rng, 0, 0), now);
            }
            if contest.admit(writer(2), now) {
                passed_at = now;
            }
            assert!(now - passed_at <= REMEDY_TURN + 2 * WRITE_TURN_MAX, "seed {seed}");
        }
    }
}

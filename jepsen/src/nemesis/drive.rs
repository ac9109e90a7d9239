//! Injects the faults of a plan at their times, removes them, and records both.

use super::{
    FaultKind, Plan, Step,
    active::{ActiveFault, Effects, NotInjected},
    inject::inject,
};
use crate::{
    cluster::{HarnessError, TestCluster},
    history::{FaultEvent, Phase, Recorder, State},
    net::shapes::Shape,
};
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

/// Minimum duration of a fault that begins late because earlier ones took longer.
const LASTS_MIN: Duration = Duration::from_secs(2);
/// Interval between two checks of the nodes.
const POLL: Duration = Duration::from_millis(100);

/// Executes a plan. `began` is the time at which the clients started. At the end every fault is removed.
///
/// # Errors
/// The harness failed.
pub async fn drive(
    cluster: &mut TestCluster,
    plan: &Plan,
    recorder: &Recorder,
    began: Instant,
) -> Result<(), HarnessError> {
    let mut waiting = plan.0.iter().enumerate().peekable();
    let mut active: Vec<(&Step, ActiveFault, Duration)> = Vec::new();
    loop {
        cluster.supervise()?;
        let now = began.elapsed();
        if let Some(due) = active.iter().position(|(_, _, until)| *until <= now) {
            let (step, fault, _) = active.remove(due);
            remove(cluster, step, fault, recorder)?;
        } else if let Some((number, step)) =
            waiting.next_if(|(_, step)| is_due(step, now, active.iter().map(|(step, ..)| *step)))
        {
            if let Some(fault) = start(cluster, step, number, recorder).await? {
                // These faults must outlast a bound of the checkers, however long their preparation took.
                let is_timed = matches!(
                    step.kind,
                    FaultKind::Hang(_)
                        | FaultKind::SlowDisks(_)
                        | FaultKind::Firewall(_)
                        | FaultKind::Cut(Shape::BetweenDataCentres)
                );
                let lasts = if is_timed { step.lasts } else { LASTS_MIN };
                let until = (began.elapsed() + lasts).max(step.at + step.lasts);
                active.push((step, fault, until));
            }
        } else if active.is_empty() && waiting.peek().is_none() {
            return Ok(());
        } else {
            tokio::time::sleep(POLL).await;
        }
    }
}

/// Whether a step may begin. Even in a run that is late, only faults that the plan lets overlap are active together.
fn is_due<'a>(step: &Step, now: Duration, mut active: impl Iterator<Item = &'a Step>) -> bool {
    step.at <= now && active.all(|earlier| earlier.at + earlier.lasts > step.at)
}

async fn start(
    cluster: &mut TestCluster,
    step: &Step,
    number: usize,
    recorder: &Recorder,
) -> Result<Option<ActiveFault>, HarnessError> {
    let mut event = FaultEvent::new(Phase::Start);
    let fault = match inject(cluster, step, number).await {
        Ok(fault) => {
            event.targets.clone_from(&fault.targets);
            event.since = Some(recorder.ns_of(fault.since));
            Some(fault)
        }
        Err(NotInjected::Harness(error)) => return Err(error),
        Err(error) => {
            event.state = match error {
                NotInjected::Skipped(_) => State::Skipped,
                NotInjected::Refused(_) => State::Refused,
                _ => State::Unclear,
            };
            event.reason = error.to_string();
            None
        }
    };
    recorder.fault(&step.kind.name(), &event);
    if matches!(event.state, State::Unclear | State::Refused) {
        recorder.fault(&step.kind.name(), &FaultEvent::new(Phase::Stop));
    }
    Ok(fault)
}

fn remove(
    cluster: &mut TestCluster,
    step: &Step,
    fault: ActiveFault,
    recorder: &Recorder,
) -> Result<(), HarnessError> {
    let effects = block_in_place(|| (fault.remove)(cluster))?;
    let Effects { felt: (name, count), refused, wrong } = effects;
    let felt = [(name.to_owned(), count)].into();
    let (targets, event) = (fault.targets, FaultEvent::new(Phase::Stop));
    recorder.fault(&step.kind.name(), &FaultEvent { targets, felt, refused, wrong, ..event });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::plan::Target;
    use super::*;

    #[test]
    fn a_late_step_waits_for_the_faults_that_were_planned_to_end_before_it() {
        let step = |at, lasts| {
            let [at, lasts] = [at, lasts].map(Duration::from_secs);
            Step { at, lasts, kind: FaultKind::Kill, target: Target::One, seed: 0 }
        };
        let (next, late) = (step(10, 3), Duration::from_secs(60));

        assert!(!is_due(&next, late, [step(2, 5)].iter()));
        assert!(is_due(&next, late, [step(8, 5)].iter()));
        assert!(!is_due(&next, Duration::from_secs(9), [].iter()));
    }
}

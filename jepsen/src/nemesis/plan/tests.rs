use super::*;
use clap::ValueEnum;

#[test]
fn a_seed_gives_one_plan_with_quiet_times_at_both_ends() {
    for nemesis in &Nemesis::value_variants()[1..] {
        for seconds in [15, 30, 240] {
            let length = Duration::from_secs(seconds);
            let plan = Plan::new(*nemesis, 7, length);
            assert_eq!(plan, Plan::new(*nemesis, 7, length));
            assert_ne!(plan, Plan::new(*nemesis, 8, length));
            let quiet = QUIET.min(length / 5);
            assert!(!plan.0.is_empty(), "{nemesis:?} in {seconds} s");
            for step in &plan.0 {
                assert!(step.at >= quiet && step.at + step.lasts <= length - quiet);
            }
        }
    }
    assert_eq!(Plan::new(Nemesis::None, 7, Duration::from_secs(240)), Plan::default());
}

#[test]
fn a_mix_overlaps_stops_of_all_nodes_and_has_no_fault_within_one() {
    let end = |step: &Step| step.at + step.lasts;
    let stops_all = |step: &&Step| {
        step.target == Target::All && ["kill", "pause", "power"].contains(&&*step.kind.name())
    };
    let mut overlaps = 0;
    for seed in 0..100 {
        let Plan(steps) = Plan::new(Nemesis::Mix, seed, Duration::from_secs(120));
        for stop in steps.iter().filter(stops_all) {
            for step in steps.iter().filter(|step| *step != stop) {
                assert!(step.at < stop.at || end(step) > end(stop), "{step:?} within {stop:?}");
                overlaps += usize::from(step.at < end(stop) && stop.at < end(step));
            }
        }
    }
    assert!(overlaps > 100, "{overlaps}");
}

#[test]
fn client_faults_leave_the_plan_of_a_seed_as_it_is() {
    let (kinds, length) = (ClientFault::value_variants(), Duration::from_secs(15));
    let plan = Plan::new(Nemesis::Partition, 7, length);

    let both = plan.clone().with_client_faults(kinds, 7, length).0.into_iter();

    let (added, others): (Vec<_>, Vec<_>) =
        both.partition(|step| matches!(step.kind, FaultKind::Client(_)));
    let names: Vec<_> = added.iter().map(|step| step.kind.name()).collect();
    assert_eq!(names, ["client-cut", "client-delay", "client-half-close"]);
    assert_eq!(others, plan.0);
}

#[test]
fn two_minutes_of_firewall_have_each_fault_for_longer_than_the_promised_ten_seconds() {
    let Plan(steps) = Plan::new(Nemesis::Firewall, 7, Duration::from_secs(120));

    for (kind, _) in faults(Nemesis::Firewall) {
        assert!(
            steps.iter().any(|step| step.kind == *kind && step.lasts.as_secs() > 10),
            "{kind:?}"
        );
    }
}

#[test]
fn a_fault_is_named_after_its_kind() {
    for (kind, name) in [
        (FaultKind::Cut(Shape::DataCentre), "cut-data-centre"),
        (FaultKind::Firewall(Filter::LargeOutgoing), "firewall-large-outgoing"),
        (FaultKind::FailSync, "fail-sync"),
        (FaultKind::Hang(Calls::Read), "hang-read"),
        (FaultKind::Jump(5), "jump"),
        (FaultKind::Corrupt(Damage::Cut, ".log"), "corrupt"),
    ] {
        assert_eq!(kind.name(), name);
    }
}

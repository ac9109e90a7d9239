//! Every alert fires in a test: each scenario must fire exactly the alerts of its row, and the rows have all alerts.

use super::{Promtool, half_dead, rules};
use crate::operations::{alerts, verifier};
use std::collections::BTreeSet;

macro_rules! scenarios {
    ($($module:ident::$scenario:ident: $($alert:ident)+,)+) => {
        const FIRED: &[&str] = &[$($(stringify!($alert),)+)+];

        mod system {
            use super::*;

            $(
                #[tokio::test(flavor = "multi_thread")]
                #[ignore = "make test-system"]
                async fn $scenario() {
                    let Some(mut promtool) = Promtool::find() else { return };
                    let Some(()) = $module::$scenario(&mut promtool).await else { return };
                    assert_eq!(promtool.fired, BTreeSet::from([$(stringify!($alert).to_owned()),+]));
                }
            )+
        }
    };
}

scenarios! {
    alerts::a_lost_quorum_and_a_quarantine_raise_their_alerts:
        WritesFailing ErrorBudgetBurnsFast ErrorBudgetBurns NodeDown NodeQuarantined,
    alerts::a_paused_follower_raises_the_alert_on_lag:
        ReplicaLagging,
    alerts::one_data_centre_raises_the_alert_on_zero_loss_until_others_join:
        ZeroLossViolated,
    alerts::a_wrong_clock_an_old_certificate_and_old_backups_raise_their_alerts:
        CertificateExpiring NotRecoverable BackupOld DrillOld ClockOffset RestoreSlow,
    alerts::a_full_disk_raises_its_alert_and_that_on_writes:
        WritesFailing DiskLow,
    alerts::a_blocked_export_a_lost_seal_and_an_old_epoch_raise_their_alerts:
        SealFailing AuditExportFailing EpochOld,
    alerts::a_token_near_its_end_and_a_sealed_vault_raise_their_alerts:
        WritesFailing ErrorBudgetBurnsFast SealTokenExpiring,
    half_dead::a_pause_a_hold_damage_restarts_and_lost_peers_raise_their_alerts:
        WritesFailing NotSelfHealing NodeNotReady NetworkUnstable NodeRestarting DamageFound
        BackgroundPaused FormatLevelHeld,
    half_dead::a_slow_disk_and_a_hung_one_raise_their_alerts:
        DiskStalled DiskSlow PushesSlow,
    half_dead::each_sign_of_a_rare_fault_raises_its_alert:
        NodeLocked DamageFound RepairUnfinished DataMissing ScrubOverdue ReplicasDiffer
        PeerWentBack DiskSlow BackupsDamaged CosignerFailing,
    verifier::a_lost_disk_a_lost_origin_and_a_stopped_verifier_raise_their_alerts:
        VerificationsFailing VerifierDown VerifierListsOverdue VerifierCacheFailing
        VerifierCertificateExpiring,
}

#[test]
fn every_alert_fires_in_a_scenario() {
    let rules = rules();
    let alerts = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: Holdfast"));

    assert_eq!(BTreeSet::from_iter(alerts), BTreeSet::from_iter(FIRED.iter().copied()));
}

# Alerts of Holdfast, for Prometheus. The label `job` tells clusters apart, and must contain "holdfast".
# The job of verifiers must begin with "holdfast-verifier".
#
# priority P1: respond within 30 minutes, recover within 4 hours. P2: the same working day. P3: this week.
groups:
  - name: holdfast-requests
    rules:
      # Requests of wallets, and those of them that failed by the cluster's fault: the class `cluster` of docs/errors.md.
      - record: job_method:holdfast_requests:rate1m
        expr: sum by (job, method) (rate(holdfast_request_seconds_count{method!~"(Admin|Health|ServerReflection|StatusLists)/.*|unknown"}[1m]))
      - record: job_method:holdfast_requests_failed:rate1m
        expr: >-
          sum by (job, method) (rate(holdfast_requests_total{method!~"(Admin|Health|ServerReflection|StatusLists)/.*|unknown",
          code=~"wrong_group|not_leader|unavailable|restoring|locked|key_provider|stale_epoch|disk_full|deadline|unknown|internal|no_cluster"}[1m]))
      - record: job:holdfast_requests_failed:ratio5m
        expr: >-
          sum by (job) (sum_over_time(job_method:holdfast_requests_failed:rate1m[5m]))
          / sum by (job) (sum_over_time(job_method:holdfast_requests:rate1m[5m]))
      - record: job:holdfast_requests_failed:ratio30m
        expr: >-
          sum by (job) (sum_over_time(job_method:holdfast_requests_failed:rate1m[30m]))
          / sum by (job) (sum_over_time(job_method:holdfast_requests:rate1m[30m]))
      - record: job:holdfast_requests_failed:ratio1h
        expr: >-
          sum by (job) (sum_over_time(job_method:holdfast_requests_failed:rate1m[1h]))
          / sum by (job) (sum_over_time(job_method:holdfast_requests:rate1m[1h]))
      - record: job:holdfast_requests_failed:ratio6h
        expr: >-
          sum by (job) (sum_over_time(job_method:holdfast_requests_failed:rate1m[6h]))
          / sum by (job) (sum_over_time(job_method:holdfast_requests:rate1m[6h]))

  - name: holdfast
    rules:
      - alert: HoldfastWritesFailing
        expr: >-
          max by (job) (job_method:holdfast_requests_failed:rate1m{method="Wallets/Push"} / job_method:holdfast_requests:rate1m) > 0.05
          or count by (job) (max by (job, group) (holdfast_raft_leader) == 0) > 0
          or max by (job) (holdfast_seal_up) == 0
          or count by (job) (holdfast_ready == 0) == count by (job) (holdfast_locked)
          or max by (job) (up{job=~".*holdfast.*",job!~"holdfast-verifier.*"}) == 0
        for: 2m
        labels: {service: holdfast, priority: P1}
        annotations:
          summary: "More than 5 % of the pushes fail, a group has no leader, no seal works, or no node is ready."
          runbook: docs/runbooks.md#holdfastwritesfailing
      # An outage stays in the windows of these two alerts after its end. HoldfastWritesFailing has reported it already.
      - alert: HoldfastErrorBudgetBurnsFast
        expr: >-
          job:holdfast_requests_failed:ratio1h > 14.4 * 0.0005 and job:holdfast_requests_failed:ratio5m > 14.4 * 0.0005
          unless on (job) max_over_time(ALERTS{alertname="HoldfastWritesFailing",alertstate="firing"}[5m])
        for: 2m
        labels: {service: holdfast, priority: P1}
        annotations:
          summary: "At this rate, the monthly budget of 99.95 % availability is gone in two days."
          runbook: docs/runbooks.md#holdfasterrorbudgetburnsfast
      - alert: HoldfastErrorBudgetBurns
        expr: >-
          job:holdfast_requests_failed:ratio6h > 6 * 0.0005 and job:holdfast_requests_failed:ratio30m > 6 * 0.0005
          unless on (job) max_over_time(ALERTS{alertname="HoldfastWritesFailing",alertstate="firing"}[30m])
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "At this rate, the monthly budget of 99.95 % availability is gone in five days."
          runbook: docs/runbooks.md#holdfasterrorbudgetburns
      - alert: HoldfastZeroLossViolated
        expr: min by (job) (holdfast_zero_loss >= 0 and on (job, instance) holdfast_raft_committed_index > 0) == 0
        for: 1m
        labels: {service: holdfast, priority: P1}
        annotations:
          summary: "The loss of one data centre could lose acknowledged writes."
          runbook: docs/runbooks.md#holdfastzerolossviolated
      - alert: HoldfastNodeDown
        expr: up{job=~".*holdfast.*",job!~"holdfast-verifier.*"} == 0
        for: 5m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          runbook: docs/runbooks.md#holdfastnodedown
      - alert: HoldfastReplicaLagging
        expr: max by (job, node) (holdfast_raft_follower_lag) > 1000
        for: 10m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "Node {{ $labels.node }} is more than 1,000 entries behind."
          runbook: docs/runbooks.md#holdfastreplicalagging
      - alert: HoldfastCertificateExpiring
        expr: >-
          holdfast_certificate_expiry_timestamp_seconds{certificate=~"ca|cross"} - time() < 730 * 86400
          or holdfast_certificate_expiry_timestamp_seconds{certificate="node"} - time() < 30 * 86400
          or holdfast_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 15m
        labels: {service: holdfast, priority: P3}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} is due for renewal."
          runbook: docs/runbooks.md#holdfastcertificateexpiring
      - alert: HoldfastDiskLow
        expr: holdfast_disk_low == 1 or holdfast_disk_room_bytes < holdfast_largest_group_bytes or predict_linear(holdfast_disk_free_bytes[6h], 86400) < 0 and holdfast_disk_free_bytes offset 1h
        for: 5m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The disk of {{ $labels.instance }} is below its reserve, has no room for a snapshot, or will be full within a day."
          runbook: docs/runbooks.md#holdfastdisklow
      - alert: HoldfastNotRecoverable
        expr: max by (job) (holdfast_recoverable) == 0
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "A restore from the newest backup and the journal would lose wallets or revocations."
          runbook: docs/runbooks.md#holdfastnotrecoverable
      - alert: HoldfastBackupOld
        expr: time() - max by (job) (holdfast_backup_taken_timestamp_seconds) > 26 * 3600
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The last backup is older than 26 hours."
          runbook: docs/runbooks.md#holdfastbackupold
      - alert: HoldfastBackupsDamaged
        expr: max by (job) (holdfast_backups_damaged) > 0
        for: 5m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "Kept backups need a file that is missing, changed or unreadable."
          runbook: docs/runbooks.md#holdfastbackupsdamaged
      - alert: HoldfastDrillOld
        expr: time() - max by (job) (holdfast_backup_verified_timestamp_seconds) > 8 * 86400
        for: 15m
        labels: {service: holdfast, priority: P3}
        annotations:
          summary: "No backup was restored and compared for 8 days."
          runbook: docs/runbooks.md#holdfastdrillold
      - alert: HoldfastRestoreSlow
        expr: max by (job) (holdfast_restore_estimate_seconds) > 4 * 3600
        for: 15m
        labels: {service: holdfast, priority: P3}
        annotations:
          summary: "A restore would take more than four hours."
          runbook: docs/runbooks.md#holdfastrestoreslow
      - alert: HoldfastClockOffset
        expr: abs(holdfast_clock_offset_seconds) > 2
        for: 5m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by more than 2 seconds."
          runbook: docs/runbooks.md#holdfastclockoffset
      - alert: HoldfastNodeQuarantined
        expr: holdfast_quarantined == 1
        for: 10m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} is in quarantine and gets no new id."
          runbook: docs/runbooks.md#holdfastnodequarantined
      - alert: HoldfastSealFailing
        expr: holdfast_seal_up == 0
        for: 5m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} cannot use its seal {{ $labels.seal }}."
          runbook: docs/runbooks.md#holdfastsealfailing
      - alert: HoldfastSealTokenExpiring
        expr: holdfast_seal_token_remaining_seconds < clamp_max(holdfast_seal_token_lease_seconds / 3, 30 * 86400) or holdfast_seal_token_failing == 1
        for: 1m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} cannot renew the token of its seal {{ $labels.seal }}."
          runbook: docs/runbooks.md#holdfastsealtokenexpiring
      - alert: HoldfastAuditExportFailing
        expr: max by (job) (holdfast_audit_export_failing) == 1 or max by (job) (holdfast_audit_export_unverified) == 1
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The audit log is not exported, or its export is incomplete."
          runbook: docs/runbooks.md#holdfastauditexportfailing
      - alert: HoldfastEpochOld
        expr: time() - max by (job) (holdfast_oldest_epoch_timestamp_seconds > 0) > 29 * 86400
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "A key epoch is older than 29 days, so erasures may not become final within 30."
          runbook: docs/runbooks.md#holdfastepochold
      - alert: HoldfastNotSelfHealing
        expr: max by (job) (holdfast_self_healing) == 0
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The cluster may not survive the loss of a node without an operator."
          runbook: docs/runbooks.md#holdfastnotselfhealing
      - alert: HoldfastNodeLocked
        expr: holdfast_locked == 1
        for: 5m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} waits for an operator to unlock it."
          runbook: docs/runbooks.md#holdfastnodelocked
      - alert: HoldfastNodeNotReady
        expr: holdfast_voting == 0 unless holdfast_locked == 1
        for: 10m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} runs, but cannot serve."
          runbook: docs/runbooks.md#holdfastnodenotready
      - alert: HoldfastNetworkUnstable
        expr: >-
          max by (job, instance) (holdfast_peer_connections) < on (job) group_left count by (job) (holdfast_raft_term{group="0"}) - 1
          or max by (job, instance) (increase(holdfast_raft_leader_changes_total[10m])) > 5
          or max by (job, instance) (rate(holdfast_raft_read_rounds_unconfirmed_total[2m])) > 0
          or max by (job, instance) (rate(holdfast_forwarded_total{outcome="lost"}[2m])) > 0
          or rate(holdfast_pushes_repeated_total[2m]) > 1 + rate(holdfast_pushes_acknowledged_total[2m]) / 10
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} misses peers, loses requests, or sees leaders change often."
          runbook: docs/runbooks.md#holdfastnetworkunstable
      - alert: HoldfastNodeRestarting
        expr: changes(holdfast_start_timestamp_seconds[30m]) >= 3
        for: 1m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} has restarted three times within 30 minutes."
          runbook: docs/runbooks.md#holdfastnoderestarting
      - alert: HoldfastDamageFound
        expr: time() - holdfast_damage_found_timestamp_seconds < 3600 or increase(holdfast_stored_unopened_total[30m]) > 0
        for: 1m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} has found damaged data."
          runbook: docs/runbooks.md#holdfastdamagefound
      - alert: HoldfastRepairUnfinished
        expr: max by (job) (holdfast_repairing) == 1 or min by (job) (holdfast_nodes_fenced) > 0
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "A repair has not ended, or a fenced node has not returned."
          runbook: docs/runbooks.md#holdfastrepairunfinished
      - alert: HoldfastDataMissing
        expr: holdfast_state_gaps > 0
        for: 10m
        labels: {service: holdfast, priority: P1}
        annotations:
          summary: "{{ $labels.instance }} lacks rows that no peer has supplied."
          runbook: docs/runbooks.md#holdfastdatamissing
      - alert: HoldfastScrubOverdue
        expr: holdfast_scrub_overdue == 1
        for: 15m
        labels: {service: holdfast, priority: P3}
        annotations:
          summary: "{{ $labels.instance }} has not checked its files in time."
          runbook: docs/runbooks.md#holdfastscruboverdue
      - alert: HoldfastReplicasDiffer
        expr: >-
          max by (job) (increase(holdfast_digests_unclear_total[30m])) > 0
          or max by (job) (holdfast_diverged) == 1
          or count by (job) (stddev by (job, group) (holdfast_audit_leaves and holdfast_raft_applied_index) > 0
          and stddev by (job, group) (holdfast_raft_applied_index) == 0
          and max by (job, group) (changes(holdfast_raft_applied_index[2m])) == 0)
        for: 2m
        labels: {service: holdfast, priority: P1}
        annotations:
          summary: "Replicas of a group differ, and no majority has settled it."
          runbook: docs/runbooks.md#holdfastreplicasdiffer
      - alert: HoldfastPeerWentBack
        expr: max by (job) (increase(holdfast_peers_went_back_total[30m])) > 0
        for: 1m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "A node has lost entries that it had acknowledged."
          runbook: docs/runbooks.md#holdfastpeerwentback
      - alert: HoldfastDiskStalled
        expr: max_over_time(holdfast_disk_stalled[15m]) == 1
        for: 1m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The disk of {{ $labels.instance }} has hung."
          runbook: docs/runbooks.md#holdfastdiskstalled
      - alert: HoldfastDiskSlow
        expr: holdfast_disk_slow == 1 or histogram_quantile(0.99, rate(holdfast_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The disk of {{ $labels.instance }} is far slower than the others, or its syncs take over 0.1 s."
          runbook: docs/runbooks.md#holdfastdiskslow
      - alert: HoldfastPushesSlow
        expr: histogram_quantile(0.99, sum by (job, le) (rate(holdfast_request_seconds_bucket{method="Wallets/Push"}[5m]))) > 0.5
        for: 10m
        labels: {service: holdfast, priority: P3}
        annotations:
          summary: "More than 1 % of the pushes take over 0.5 s."
          runbook: docs/runbooks.md#holdfastpushesslow
      - alert: HoldfastCosignerFailing
        expr: max by (job) (increase(holdfast_audit_witness_failures_total[10m])) > 0
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "A cosigner does not sign the checkpoints of the audit log."
          runbook: docs/runbooks.md#holdfastcosignerfailing
      - alert: HoldfastBackgroundPaused
        expr: max by (job) (holdfast_background_paused) == 1
        for: 1d
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "Background work has been paused for a day."
          runbook: docs/runbooks.md#holdfastbackgroundpaused
      - alert: HoldfastFormatLevelHeld
        expr: max by (job) (holdfast_format_level_held) == 1
        for: 7d
        labels: {service: holdfast, priority: P3}
        annotations:
          summary: "The format level has been held for a week."
          runbook: docs/runbooks.md#holdfastformatlevelheld

  - name: holdfast-verifier
    rules:
      - alert: HoldfastVerificationsFailing
        expr: >-
          sum by (job) (rate(holdfast_verifier_results_total{reason=~"(status|trusted)_list_.*"}[5m]))
          / sum by (job) (rate(holdfast_verifier_results_total[5m])) > 0.05
          or max by (job) (up{job=~"holdfast-verifier.*"}) == 0
        for: 5m
        labels: {service: holdfast, priority: P1}
        annotations:
          summary: "More than 5 % of the results are unknown for want of a list, or no verifier answers."
          runbook: docs/runbooks.md#holdfastverificationsfailing
      - alert: HoldfastVerifierDown
        expr: up{job=~"holdfast-verifier.*"} == 0
        for: 5m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The verifier {{ $labels.instance }} does not answer."
          runbook: docs/runbooks.md#holdfastverifierdown
      - alert: HoldfastVerifierListsOverdue
        expr: sum by (job, instance) (holdfast_verifier_lists{kind!="device",state!="fresh"}) > 0
        for: 15m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "{{ $labels.instance }} cannot refresh a list that verification needs."
          runbook: docs/runbooks.md#holdfastverifierlistsoverdue
      - alert: HoldfastVerifierCacheFailing
        expr: increase(holdfast_verifier_cache_errors_total[15m]) > 0
        for: 1m
        labels: {service: holdfast, priority: P2}
        annotations:
          summary: "The cache of {{ $labels.instance }} is full, or cannot be written."
          runbook: docs/runbooks.md#holdfastverifiercachefailing
      - alert: HoldfastVerifierCertificateExpiring
        expr: >-
          holdfast_verifier_certificate_expiry_seconds{certificate="identity"} - time() < 30 * 86400
          or holdfast_verifier_certificate_expiry_seconds - time() < 7 * 86400
        for: 15m
        labels: {service: holdfast, priority: P3}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of the verifier {{ $labels.instance }} expires soon."
          runbook: docs/runbooks.md#holdfastverifiercertificateexpiring

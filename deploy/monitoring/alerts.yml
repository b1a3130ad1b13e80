# Prometheus alert rules. Each cluster is one job. docs/operations/runbook.md has an entry for each alert.
# They need Prometheus 2.42 or later.
groups:
  - name: tapedeck-availability
    rules:
      - alert: TapedeckNodeDown
        expr: up{job=~".*tapedeck.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          runbook: docs/operations/runbook.md#tapedecknodedown
      - alert: TapedeckNoTargets
        # Service discovery drops a pod that is pending or gone, so its up is missing rather than 0.
        expr: >-
          (group by (job) (last_over_time(up{job=~".*tapedeck.*"}[1d])) unless group by (job) (up{job=~".*tapedeck.*"}))
          or absent(up{job=~".*tapedeck.*"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus finds no node of {{ or $labels.job "any Tapedeck cluster" }}'
          runbook: docs/operations/runbook.md#tapedecknotargets
      - alert: TapedeckPeerUnreachable
        expr: count by (job, peer) (tapedeck_peer_up == 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes cannot reach {{ $labels.peer }}"
          runbook: docs/operations/runbook.md#tapedeckpeerunreachable
      - alert: TapedeckNoMetadataLeader
        expr: tapedeck_metadata_leader_known == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} knows no metadata leader"
          runbook: docs/operations/runbook.md#tapedecknometadataleader
      - alert: TapedeckPartitionsLeaderless
        expr: sum by (job) (tapedeck_partitions_leaderless and on (job, instance) tapedeck_metadata_leader_known == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader"
          runbook: docs/operations/runbook.md#tapedeckpartitionsleaderless
      - alert: TapedeckPartitionsUnderReplicated
        expr: sum by (job) (tapedeck_partitions_under_replicated and on (job, instance) tapedeck_metadata_leader_known == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions are under-replicated"
          runbook: docs/operations/runbook.md#tapedeckpartitionsunderreplicated
      - alert: TapedeckCoordinatorLeaderless
        expr: sum by (job) (tapedeck_system_groups_leaderless{kind="coordinator"} and on (job, instance) tapedeck_metadata_leader_known == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} subscription coordinators have no leader"
          runbook: docs/operations/runbook.md#tapedeckcoordinatorleaderless
      - alert: TapedeckSystemGroupsUnderReplicated
        expr: sum by (job, kind) (tapedeck_system_groups_under_replicated and on (job, instance) tapedeck_metadata_leader_known == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} {{ $labels.kind }} groups are under-replicated"
          runbook: docs/operations/runbook.md#tapedecksystemgroupsunderreplicated
      - alert: TapedeckFrequentElections
        expr: sum by (job) (increase(tapedeck_elections_total[10m])) / sum by (job) (tapedeck_leaders) > 3
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "Leaders keep changing"
          runbook: docs/operations/runbook.md#tapedeckfrequentelections
      - alert: TapedeckNodeLate
        expr: rate(tapedeck_shard_late_heartbeats_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is short of CPU time, and delays requests"
          runbook: docs/operations/runbook.md#tapedecknodelate
      - alert: TapedeckRepairSuspended
        expr: max by (job) (tapedeck_repair_suspended) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Automatic repair is suspended because many nodes are down"
          runbook: docs/operations/runbook.md#tapedeckrepairsuspended
      - alert: TapedeckRebalanceBlocked
        expr: sum by (job) (tapedeck_rebalance_moves{state="blocked"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replica moves are blocked"
          runbook: docs/operations/runbook.md#tapedeckrebalanceblocked
      - alert: TapedeckRebalancePaused
        expr: max by (job) (tapedeck_rebalance_paused) == 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Rebalancing is still paused"
          runbook: docs/operations/runbook.md#tapedeckrebalancepaused
      - alert: TapedeckMixedVersions
        expr: count by (job) (count by (job, version, commit) (tapedeck_build_info)) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Nodes run {{ $value }} different releases"
          runbook: docs/operations/runbook.md#tapedeckmixedversions
  - name: tapedeck-storage
    rules:
      - alert: TapedeckDiskFillingUp
        expr: predict_linear(tapedeck_disk_free_bytes[1h], 4 * 3600) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.node }} will be full within four hours"
          runbook: docs/operations/runbook.md#tapedeckdiskfillingup
      - alert: TapedeckDiskLow
        expr: tapedeck_disk_low == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.node }} is nearly full"
          runbook: docs/operations/runbook.md#tapedeckdisklow
      - alert: TapedeckDiskStalled
        expr: tapedeck_disk_hangs == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.node }} has stalled"
          runbook: docs/operations/runbook.md#tapedeckdiskstalled
      - alert: TapedeckFsyncSlow
        expr: rate(tapedeck_journal_sync_seconds_sum[5m]) / rate(tapedeck_journal_sync_seconds_count[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Journal fsyncs on {{ $labels.node }} take more than 100 ms on average"
          runbook: docs/operations/runbook.md#tapedeckfsyncslow
      - alert: TapedeckClockUntrusted
        expr: tapedeck_clock_untrusted == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.node }} has stepped or differs from the other nodes'"
          runbook: docs/operations/runbook.md#tapedeckclockuntrusted
      - alert: TapedeckDataMayBeLost
        expr: tapedeck_recovery_losses > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} lists {{ $value }} groups that were recovered from one replica"
          runbook: docs/operations/runbook.md#tapedeckdatamaybelost
      - alert: TapedeckAccessSuspended
        expr: tapedeck_access_suspended == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} refuses all tokens and rules after a recovery"
          runbook: docs/operations/runbook.md#tapedeckaccesssuspended
      - alert: TapedeckCorruptionFound
        # increase() misses what a start finds before the first scrape.
        expr: >-
          increase(tapedeck_segment_damaged_total[1h]) > 0
          or (tapedeck_segment_damaged_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} found corrupt data"
          runbook: docs/operations/runbook.md#tapedeckcorruptionfound
      - alert: TapedeckCorruptionUnrepaired
        expr: tapedeck_segment_unrepaired_ranges > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} has corrupt or missing data that it cannot repair"
          runbook: docs/operations/runbook.md#tapedeckcorruptionunrepaired
      - alert: TapedeckScrubOverdue
        expr: tapedeck_scrub_age_seconds > 7 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has not completed a scrub for a week"
          runbook: docs/operations/runbook.md#tapedeckscruboverdue
      - alert: TapedeckNearLimit
        # The fullest resource and the node that reports it can change, which must not restart the alert.
        expr: max by (job, limit) (tapedeck_limit_used_ratio) > 0.8
        for: 10m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the limit {{ $labels.limit }} is used"
          runbook: docs/operations/runbook.md#tapedecknearlimit
      - alert: TapedeckMetadataNearLimit
        expr: tapedeck_snapshot_limit_used_ratio > 0.75 or tapedeck_subscriptions_limit_used_ratio > 0.75
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} uses {{ $value | humanizePercentage }} of a limit on the size of metadata"
          runbook: docs/operations/runbook.md#tapedeckmetadatanearlimit
      - alert: TapedeckProducerNamesNearLimit
        # No name leaves the catalog before its limit, so the alert ends when no more are added.
        expr: |
          max by (job) (tapedeck_producer_names_limit_used_ratio) > 0.8
          and (
            max by (job) (delta(tapedeck_producer_names_limit_used_ratio[1d])) > 0
            or max by (job) (increase(tapedeck_producer_names_forgotten_total{kind="chosen"}[1d])) > 0
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Producer names use {{ $value | humanizePercentage }} of their limit, and more are being opened"
          runbook: docs/operations/runbook.md#tapedeckproducernamesnearlimit
      - alert: TapedeckObjectStoreDown
        expr: tapedeck_object_store_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot use the object store"
          runbook: docs/operations/runbook.md#tapedeckobjectstoredown
      - alert: TapedeckBackupBehind
        expr: tapedeck_backup_age_seconds > 600
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} has not backed up {{ $labels.data }} for {{ $value | humanizeDuration }}"
          runbook: docs/operations/runbook.md#tapedeckbackupbehind
      - alert: TapedeckUploadsBehind
        expr: tapedeck_tier_pending_bytes > 1e9
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has {{ $value | humanize1024 }}B to upload"
          runbook: docs/operations/runbook.md#tapedeckuploadsbehind
      - alert: TapedeckObjectLost
        expr: tapedeck_tier_incomplete_partitions > 0 or increase(tapedeck_tier_lost_reads_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} found a missing or corrupt object"
          runbook: docs/operations/runbook.md#tapedeckobjectlost
  - name: tapedeck-clients
    rules:
      - alert: TapedeckBacklogNearRetention
        expr: >-
          max by (job, subscription) (tapedeck_subscription_retention_used_ratio{subscription!~".*/_snapshot[.].*"}) > 0.8
          or max by (job, group) (tapedeck_consumer_group_retention_used_ratio) > 0.8
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.subscription }}{{ $labels.group }} has used {{ $value | humanizePercentage }} of its retention"
          runbook: docs/operations/runbook.md#tapedeckbacklognearretention
      - alert: TapedeckMessagesLost
        expr: >-
          max by (job, subscription) (tapedeck_subscription_recent_loss{subscription!~".*/_snapshot[.].*"}) == 1
          or max by (job, group) (tapedeck_consumer_group_recent_loss) == 1
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Retention has deleted messages that {{ $labels.subscription }}{{ $labels.group }} had not handled"
          runbook: docs/operations/runbook.md#tapedeckmessageslost
      # The next five rules leave out the subscriptions that hold Pub/Sub snapshots.
      # They outlast a coordinator failover, after which the metrics come from another node and some timers restart.
      - alert: TapedeckSubscriptionStuck
        # To a new coordinator, a hung handler that its client does not report is only "running" until stuck-after has passed again.
        expr: >-
          max by (job, subscription) (
            tapedeck_subscription_alarm{cause=~"stuck|hung|delayed|unknown", subscription!~".*/_snapshot[.].*"} == 1
            or (
              tapedeck_subscription_diagnosis{cause="running", subscription!~".*/_snapshot[.].*"}
              and on (job, subscription) max_over_time(tapedeck_subscription_alarm{cause="hung"}[10m]) == 1
              and on (job) increase(tapedeck_elections_total{kind="coordinator"}[10m]) > 0
            )
          )
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Work in {{ $labels.subscription }} has stopped"
          runbook: docs/operations/runbook.md#tapedecksubscriptionstuck
      - alert: TapedeckSubscriptionFailing
        expr: max by (job, subscription) (tapedeck_subscription_alarm{cause="failing", subscription!~".*/_snapshot[.].*"}) == 1
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Many deliveries of {{ $labels.subscription }} fail"
          runbook: docs/operations/runbook.md#tapedecksubscriptionfailing
      - alert: TapedeckSubscriptionFallingBehind
        # The range also bridges gaps while the alert is pending, so the condition must last about five minutes.
        expr: >-
          max by (job, subscription) (max_over_time(
            tapedeck_subscription_alarm{cause=~"too_slow|limit|no_consumer|blocked|behind|retrying|running", subscription!~".*/_snapshot[.].*"}[2m]
          )) == 1
        for: 7m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subscription }} is falling behind"
          runbook: docs/operations/runbook.md#tapedecksubscriptionfallingbehind
      - alert: TapedeckDeadLettersArriving
        # The counter is replicated, so its series from different nodes join into one.
        # It stays silent about the dead letters of an incident that TapedeckSubscriptionFailing reports.
        expr: >-
          increase(
            max by (job, subscription) (tapedeck_subscription_dead_letters_total{subscription!~".*/_snapshot[.].*"})[10m:15s]
          ) > 0
          unless max by (job, subscription) (max_over_time(ALERTS{alertname="TapedeckSubscriptionFailing", alertstate="firing"}[10m]))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subscription }} has dead-lettered messages in the last ten minutes"
          runbook: docs/operations/runbook.md#tapedeckdeadlettersarriving
      - alert: TapedeckMessagesDiscarded
        # The diagnosis also covers a message that was dropped before the first scrape.
        expr: >-
          max by (job, subscription) (tapedeck_subscription_alarm{cause="discarding"}) == 1
          or increase(max by (job, subscription) (tapedeck_subscription_discarded_total)[10m:15s]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subscription }} has dropped messages in the last ten minutes"
          runbook: docs/operations/runbook.md#tapedeckmessagesdiscarded
      - alert: TapedeckSubscriptionPausedLong
        expr: max by (job, subscription) (tapedeck_subscription_alarm{cause="paused", subscription!~".*/_snapshot[.].*"}) == 1
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subscription }} has been paused for too long"
          runbook: docs/operations/runbook.md#tapedecksubscriptionpausedlong
      - alert: TapedeckConsumerGroupStuck
        expr: max by (job, group) (tapedeck_consumer_group_alarm{cause=~"stuck|hung"}) == 1
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Work has stopped in consumer group {{ $labels.group }}"
          runbook: docs/operations/runbook.md#tapedeckconsumergroupstuck
      - alert: TapedeckConsumerGroupFallingBehind
        # A group remains for 30 days after its last consumer, so only one that was recently in use lacks a consumer.
        # The ranges of two minutes bridge gaps, so the condition must last about five minutes.
        expr: >-
          max by (job, group) (max_over_time(tapedeck_consumer_group_alarm{cause!~"no_consumer|lost"}[2m])) == 1
          or (
            max by (job, group) (max_over_time(tapedeck_consumer_group_alarm{cause="no_consumer"}[2m])) == 1
            and (
              max by (job, group) (max_over_time(tapedeck_consumer_group_members[1h])) > 0
              or max by (job, group) (changes(tapedeck_consumer_group_offset[1h])) > 0
            )
          )
        for: 7m
        labels: {severity: warning}
        annotations:
          summary: "Consumer group {{ $labels.group }} is falling behind"
          runbook: docs/operations/runbook.md#tapedeckconsumergroupfallingbehind
      - alert: TapedeckGroupsNearLimit
        expr: max by (job) (tapedeck_consumer_groups_used_ratio) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Consumer groups use {{ $value | humanizePercentage }} of their room"
          runbook: docs/operations/runbook.md#tapedeckgroupsnearlimit
      - alert: TapedeckGroupsUnmonitored
        expr: sum by (job) (tapedeck_consumer_groups_omitted) > 0 or sum by (job) (tapedeck_consumer_groups_stopped_omitted) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} consumer groups have no metrics"
          runbook: docs/operations/runbook.md#tapedeckgroupsunmonitored
      - alert: TapedeckDeadLettersExpiring
        expr: max by (job, topic) (tapedeck_dead_letter_topic_retention_used_ratio) >= 0.5
        labels: {severity: warning}
        annotations:
          summary: "Waiting dead letters in {{ $labels.topic }} have used half of its retention"
          runbook: docs/operations/runbook.md#tapedeckdeadlettersexpiring
      - alert: TapedeckDeadLettersLost
        expr: min by (job, topic) (tapedeck_dead_letter_topic_last_loss_age_seconds) < 3600
        labels: {severity: critical}
        annotations:
          summary: "Retention has deleted waiting dead letters in {{ $labels.topic }} in the last hour"
          runbook: docs/operations/runbook.md#tapedeckdeadletterslost
      - alert: TapedeckScheduledOverdue
        expr: tapedeck_scheduled_overdue_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled messages on {{ $labels.node }} are more than a minute late"
          runbook: docs/operations/runbook.md#tapedeckscheduledoverdue
      - alert: TapedeckCompactionStalled
        expr: max by (job, topic) (tapedeck_compaction_stalled_seconds) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Compaction of {{ $labels.topic }} has made no progress for 30 minutes"
          runbook: docs/operations/runbook.md#tapedeckcompactionstalled
      - alert: TapedeckPushAllowlistsDiffer
        expr: max by (job) (tapedeck_push_allowlist_checksum) != min by (job) (tapedeck_push_allowlist_checksum)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The nodes have different --push-allow lists
          runbook: docs/operations/runbook.md#tapedeckpushallowlistsdiffer
      - alert: TapedeckSubscriptionsUnmonitored
        expr: sum by (job) (tapedeck_subscriptions_omitted) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} subscriptions have no diagnosis"
          runbook: docs/operations/runbook.md#tapedecksubscriptionsunmonitored
      - alert: TapedeckConnectionsRefused
        expr: increase(tapedeck_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} refuses client connections"
          runbook: docs/operations/runbook.md#tapedeckconnectionsrefused
      - alert: TapedeckPublishQuotaExceeded
        # A burst is throttled and then recovers. A producer that stays above its quota has no room for its retries.
        expr: sum by (job) (rate(tapedeck_auth_refusals_total{reason="publish_quota"}[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A quota has kept refusing publishes for ten minutes
          runbook: docs/operations/runbook.md#tapedeckpublishquotaexceeded
  - name: tapedeck-security
    rules:
      - alert: TapedeckCertificateExpiring
        expr: tapedeck_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.node }} expires within 14 days"
          runbook: docs/operations/runbook.md#tapedeckcertificateexpiring
      - alert: TapedeckExpiringSoon
        # A series exists only during the notice period, which the node derives from the lifetime.
        expr: min by (job, kind, name) (tapedeck_expires_in_seconds)
        for: 10m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/operations/runbook.md#tapedeckexpiringsoon
      - alert: TapedeckCertificateReloadFailing
        expr: tapedeck_tls_reload_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot load its certificate files"
          runbook: docs/operations/runbook.md#tapedeckcertificatereloadfailing
      - alert: TapedeckNodeUnfit
        expr: tapedeck_node_unfit == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} lacks the cluster's object store and avoids leadership"
          runbook: docs/operations/runbook.md#tapedecknodeunfit
      - alert: TapedeckAuthenticationInconsistent
        expr: tapedeck_auth_enabled == 0 and on (job) tapedeck_auth_enabled == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} runs without authentication, unlike other nodes"
          runbook: docs/operations/runbook.md#tapedeckauthenticationinconsistent
      - alert: TapedeckPermissionsStale
        expr: tapedeck_auth_policy_age_seconds > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} cannot confirm its permissions"
          runbook: docs/operations/runbook.md#tapedeckpermissionsstale
      - alert: TapedeckAuditRecordsLost
        expr: tapedeck_audit_write_failing == 1 or increase(tapedeck_audit_write_failures_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} cannot write its audit log"
          runbook: docs/operations/runbook.md#tapedeckauditrecordslost
      - alert: TapedeckIssuerUnavailable
        expr: tapedeck_oidc_fetch_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot get the keys of the OIDC issuer"
          runbook: docs/operations/runbook.md#tapedeckissuerunavailable
      - alert: TapedeckRequestsDenied
        expr: sum by (job, reason) (rate(tapedeck_auth_refusals_total{reason=~"unauthenticated|denied"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} requests per second are {{ $labels.reason }}"
          runbook: docs/operations/runbook.md#tapedeckrequestsdenied

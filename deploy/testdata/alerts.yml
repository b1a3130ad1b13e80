# For each alert: series, their healthy values and their faulty values, one per minute, in promtool's notation.
# ALERT/CASE is a further case. The alerts are checked at minute 180.
TapedeckNodeDown:
  - ['up', 1+0x200, 0+0x200]
TapedeckNoTargets:
  - ['up{instance="a"}', 1+0x200, 1+0x30 stale]
  - ['up{instance="b"}', 1+0x30 stale, 1+0x30 stale]
TapedeckPeerUnreachable:
  - ['tapedeck_peer_up', 1+0x200, 0+0x200]
TapedeckNoMetadataLeader:
  - ['tapedeck_metadata_leader_known', 1+0x200, 0+0x200]
TapedeckPartitionsLeaderless:
  - ['tapedeck_partitions_leaderless', 0+0x200, 1+0x200]
  - ['tapedeck_metadata_leader_known', 1+0x200, 1+0x200]
TapedeckPartitionsUnderReplicated:
  - ['tapedeck_partitions_under_replicated', 0+0x200, 1+0x200]
  - ['tapedeck_metadata_leader_known', 1+0x200, 1+0x200]
TapedeckCoordinatorLeaderless:
  - ['tapedeck_system_groups_leaderless{kind="coordinator"}', 0+0x200, 1+0x200]
  - ['tapedeck_metadata_leader_known', 1+0x200, 1+0x200]
TapedeckSystemGroupsUnderReplicated:
  - ['tapedeck_system_groups_under_replicated', 0+0x200, 1+0x200]
  - ['tapedeck_metadata_leader_known', 1+0x200, 1+0x200]
TapedeckFrequentElections:
  - ['tapedeck_elections_total', 5+0x200, 5+10x200]
  - ['tapedeck_leaders', 10+0x200, 10+0x200]
TapedeckNodeLate:
  - ['tapedeck_shard_late_heartbeats_total', 0+1x200, 0+300x200]
TapedeckRepairSuspended:
  - ['tapedeck_repair_suspended', 0+0x200, 1+0x200]
TapedeckRebalanceBlocked:
  - ['tapedeck_rebalance_moves{state="blocked"}', 0+0x200, 1+0x200]
TapedeckRebalancePaused:
  - ['tapedeck_rebalance_paused', 0+0x200, 1+0x200]
TapedeckMixedVersions:
  - ['tapedeck_build_info{version="a"}', 1+0x200, 1+0x200]
  - ['tapedeck_build_info{version="b"}', 1+0x30, 1+0x200]
TapedeckDiskFillingUp:
  - ['tapedeck_disk_free_bytes', 9000-1x200, 300-1x200]
TapedeckDiskLow:
  - ['tapedeck_disk_low', 0+0x200, 1+0x200]
TapedeckDiskStalled:
  - ['tapedeck_disk_hangs', 0+0x200, 1+0x200]
TapedeckFsyncSlow:
  - ['tapedeck_journal_sync_seconds_sum', 0+1x200, 0+30x200]
  - ['tapedeck_journal_sync_seconds_count', 0+100x200, 0+100x200]
TapedeckClockUntrusted:
  - ['tapedeck_clock_untrusted', 0+0x200, 1+0x200]
TapedeckDataMayBeLost:
  - ['tapedeck_recovery_losses', 0+0x200, 3+0x200]
TapedeckAccessSuspended:
  - ['tapedeck_access_suspended', 0+0x200, 1+0x200]
TapedeckCorruptionFound:
  - ['tapedeck_segment_damaged_total', 5+0x200, 5+1x200]
TapedeckCorruptionFound/at a start after a long downtime:
  - ['tapedeck_segment_damaged_total', _x60 1+0x140, _x170 1+0x30]
  - ['process_start_time_seconds', _x60 3600+0x140, _x170 10200+0x30]
TapedeckCorruptionUnrepaired:
  - ['tapedeck_segment_unrepaired_ranges', 0+0x160 1+0x5 0+0x35, 0 1+0x200]
TapedeckCorruptionUnrepaired/after a long downtime:
  - ['tapedeck_segment_unrepaired_ranges', _x170 0+0x30, _x170 1+0x30]
TapedeckScrubOverdue:
  - ['tapedeck_scrub_age_seconds', 0+60x200, 700000+60x200]
TapedeckNearLimit:
  - ['tapedeck_limit_used_ratio{limit="topics"}', 0.5+0.001x200, 0.7+0.001x200]
TapedeckNearLimit/of a resource that moves to another node:
  - ['tapedeck_limit_used_ratio{limit="subscription_members",node="a",resource="t/a"}', 0.9+0x30 stale, 0.9+0x175 stale]
  - ['tapedeck_limit_used_ratio{limit="subscription_members",node="b",resource="t/b"}', 0.6+0x200, _x176 0.9+0x20]
TapedeckMetadataNearLimit:
  - ['tapedeck_snapshot_limit_used_ratio', 0.5+0x200, 0.8+0x200]
TapedeckProducerNamesNearLimit:
  - ['tapedeck_producer_names_limit_used_ratio', 0.5+0.001x200, 0.7+0.001x200]
TapedeckProducerNamesNearLimit/full:
  - ['tapedeck_producer_names_limit_used_ratio', 1+0x200, 1+0x200]
  - ['tapedeck_producer_names_forgotten_total{kind="chosen"}', 5+0x200, 5+1x200]
TapedeckObjectStoreDown:
  - ['tapedeck_object_store_up', 1+0x200, 0+0x200]
TapedeckBackupBehind:
  - ['tapedeck_backup_age_seconds{data="cursors"}', 10+0x200, 0+60x200]
TapedeckUploadsBehind:
  - ['tapedeck_tier_pending_bytes', 1000+0x200, 2000000000+0x200]
TapedeckObjectLost/that nobody reads:
  - ['tapedeck_tier_lost_reads_total', 1+0x200, 1+0x200]
  - ['tapedeck_tier_incomplete_partitions', 1+0x30 0+0x170, 1+0x200]
TapedeckObjectLost:
  - ['tapedeck_tier_lost_reads_total', 5+0x200, 5+1x200]
TapedeckBacklogNearRetention:
  - ['tapedeck_subscription_retention_used_ratio', 0.5+0x200, 0.9+0x200]
TapedeckBacklogNearRetention/of a consumer group:
  - ['tapedeck_consumer_group_retention_used_ratio', 0.5+0x200, 0.9+0x200]
TapedeckMessagesLost:
  - ['tapedeck_subscription_recent_loss', 0+0x200, 1+0x200]
TapedeckMessagesLost/by a consumer group:
  - ['tapedeck_consumer_group_recent_loss', 0+0x200, 1+0x200]
TapedeckSubscriptionStuck:
  - ['tapedeck_subscription_alarm{cause="stuck"}', 0+0x200, 1+0x200]
TapedeckSubscriptionFailing:
  - ['tapedeck_subscription_alarm{cause="failing"}', 0+0x200, 1+0x200]
TapedeckSubscriptionFallingBehind:
  - ['tapedeck_subscription_alarm{cause="limit"}', 0+0x200, 1+0x200]
TapedeckDeadLettersArriving:
  - ['tapedeck_subscription_dead_letters_total', 5+0x200, 5+1x200]
TapedeckMessagesDiscarded:
  - ['tapedeck_subscription_discarded_total', 5+0x200, 5+1x200]
TapedeckSubscriptionPausedLong:
  - ['tapedeck_subscription_alarm{cause="paused"}', 0+0x200, 1+0x200]
TapedeckDeadLettersExpiring:
  - ['tapedeck_dead_letter_topic_retention_used_ratio', 0.4+0x200, 0.6+0x200]
TapedeckDeadLettersLost:
  - ['tapedeck_dead_letter_topic_last_loss_age_seconds', 0+60x200, 60+0x200]
TapedeckConsumerGroupStuck:
  - ['tapedeck_consumer_group_alarm{cause="stuck"}', 0+0x200, 1+0x200]
TapedeckConsumerGroupFallingBehind:
  - ['tapedeck_consumer_group_alarm{cause="too_slow"}', 0+0x200, 1+0x200]
TapedeckGroupsNearLimit:
  - ['tapedeck_consumer_groups_used_ratio', 0.5+0x200, 0.9+0x200]
TapedeckGroupsUnmonitored:
  - ['tapedeck_consumer_groups_omitted', 0+0x200, 1+0x200]
TapedeckGroupsUnmonitored/without members:
  - ['tapedeck_consumer_groups_stopped_omitted', 0+0x200, 1+0x200]
TapedeckPushAllowlistsDiffer:
  - ['tapedeck_push_allowlist_checksum{node="a"}', 7+0x200, 7+0x200]
  - ['tapedeck_push_allowlist_checksum{node="b"}', 7+0x200, 0+0x200]
TapedeckSubscriptionsUnmonitored:
  - ['tapedeck_subscriptions_omitted', 0+0x200, 1+0x200]
TapedeckConnectionsRefused:
  - ['tapedeck_connections_refused_total', 5+0x200, 5+1x200]
TapedeckCertificateExpiring:
  - ['tapedeck_tls_certificate_expiry_timestamp_seconds', 9000000+0x200, 900000+0x200]
TapedeckExpiringSoon/until the token is revoked:
  - ['tapedeck_expires_in_seconds{kind="token",name="shop"}', 1814400-60x60 stale, 1814400-60x200]
TapedeckExpiringSoon:
  - ['tapedeck_expires_in_seconds{kind="subscription",name="t/s"}', 3600-60x59 stale, 36000-60x200]
TapedeckCertificateReloadFailing:
  - ['tapedeck_tls_reload_failing', 0+0x200, 1+0x200]
TapedeckNodeUnfit:
  - ['tapedeck_node_unfit', 0+0x200, 1+0x200]
TapedeckAuthenticationInconsistent:
  - ['tapedeck_auth_enabled{node="n1"}', 0+0x200, 0+0x200]
  - ['tapedeck_auth_enabled{node="n2"}', 0+0x200, 1+0x200]
TapedeckPermissionsStale:
  - ['tapedeck_auth_policy_age_seconds', 2+0x200, 90+0x200]
TapedeckAuditRecordsLost/without further records:
  - ['tapedeck_audit_write_failures_total', 1+0x200, 1+0x200]
  - ['tapedeck_audit_write_failing', 1+0x30 0+0x170, 1+0x200]
TapedeckAuditRecordsLost:
  - ['tapedeck_audit_write_failures_total', 0+0x200, 0+1x200]
TapedeckIssuerUnavailable:
  - ['tapedeck_oidc_fetch_failing', 1+0x30 0+0x170, 1+0x200]
TapedeckPublishQuotaExceeded:
  - ['tapedeck_auth_refusals_total{reason="publish_quota"}', 5+0x200, 0+1x200]
TapedeckRequestsDenied:
  - ['tapedeck_auth_refusals_total{reason="denied"}', 5+0x200, 5+600x200]
TapedeckCompactionStalled:
  - ['tapedeck_compaction_stalled_seconds{topic="t"}', 60+0x200, 0+60x200]
TapedeckScheduledOverdue:
  - ['tapedeck_scheduled_overdue_seconds', 0+0x200, 90+0x200]

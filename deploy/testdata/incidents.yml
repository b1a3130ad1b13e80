# For each incident: series of tapedeck_subscription_* unless they have a full name, with one value per minute, and all alerts that fire at some times.
a stuck message pages once, through a failover:
  series:
    'alarm{cause="stuck",instance="a"}': _ 1x6 stale
    'alarm{cause="stuck",instance="b"}': _x9 1x2 stale
  firing: {90s: [], 2m: [SubscriptionStuck], 8m30s: [SubscriptionStuck], 11m: [SubscriptionStuck], 15m: []}
a hung handler counts as running after a failover:
  series:
    'alarm{cause="hung",instance="a"}': 1x2 stale
    'diagnosis{cause="running",instance="b"}': _x4 1x4 stale
    'alarm{cause="hung",instance="b"}': _x9 1x1 stale
    'tapedeck_elections_total{kind="coordinator",instance="b"}': 0x3 1x11
  firing: {2m: [SubscriptionStuck], 7m: [SubscriptionStuck], 9m: [SubscriptionStuck], 14m: []}
a hung handler counts as running after a rolling restart:
  series:
    'alarm{cause="hung",instance="a"}': 1x2 stale
    'diagnosis{cause="running",instance="a"}': _x4 1x4 stale
    'tapedeck_elections_total{kind="coordinator",instance="b"}': 0x3 1x11
  firing: {2m: [SubscriptionStuck], 8m: [SubscriptionStuck], 14m: []}
a long job that follows a hung one is no alarm:
  series:
    'alarm{cause="hung",instance="a"}': 1x2 stale
    'diagnosis{cause="running",instance="a"}': _x3 1x9
  firing: {2m: [SubscriptionStuck], 6m: []}
everything fails, through a failover:
  series:
    'alarm{cause="failing",instance="a"}': 1x5 stale
    'alarm{cause="failing",instance="b"}': _x7 1x1 stale
  firing: {30s: [], 1m: [SubscriptionFailing], 6m30s: [SubscriptionFailing], 8m: [SubscriptionFailing], 12m: []}
the reason for falling behind changes, with gaps:
  series:
    'alarm{cause="no_consumer"}': 1x2 stale
    'alarm{cause="too_slow"}': _x4 1x3 stale
    'alarm{cause="limit"}': _x8 0 1x1 stale
  firing: {6m: [], 7m: [SubscriptionFallingBehind], 8m45s: [SubscriptionFallingBehind], 13m: []}
a burst is no alert:
  series:
    'alarm{cause="too_slow"}': 1x3 stale
  firing: {5m: [], 7m: [], 8m: []}
work that has stopped alerts without a known cause:
  series:
    'alarm{cause="unknown"}': 1x3 stale
    'alarm{cause="delayed"}': _x4 1x3 stale
  firing: {30s: [], 2m: [SubscriptionStuck], 7m: [SubscriptionStuck], 12m: []}
the dead letters of a failing worker are no second alert:
  series:
    'alarm{cause="failing"}': 1x5 stale
    'dead_letters_total': 0+10x5 50x15
  firing: {3m: [SubscriptionFailing], 12m: [], 20m: []}
old dead letters stay silent through a failover, and a new one alerts:
  series:
    'dead_letters_total{instance="a"}': 7x2 stale
    'dead_letters_total{instance="b"}': _x4 7x1 stale
    'dead_letters_total{instance="c"}': _x7 8x12
  firing: {5m: [], 8m: [DeadLettersArriving], 18m: []}
a forgotten pause alerts, through a failover:
  series:
    'alarm{cause="paused",instance="a"}': 0 0 1 1 stale
    'alarm{cause="paused",instance="b"}': _x5 1 stale
  firing: {1m: [], 2m: [SubscriptionPausedLong], 4m30s: [SubscriptionPausedLong], 9m: []}
a long pause with an end is no alert:
  series:
    'alarm{cause="paused"}': 0x5
    'paused_seconds': 7200+60x5
  firing: {4m: []}
internal subscriptions have no consumers:
  series:
    'alarm{cause="no_consumer",subscription="orders/_snapshot.a"}': 1x9
  firing: {8m: []}
a user's subscription named redrive alerts:
  series:
    'alarm{cause="stuck",subscription="orders/redrive"}': 1x9
    'alarm{cause="no_consumer",subscription="orders/redrive"}': 1x9
  firing: {8m: [SubscriptionFallingBehind, SubscriptionStuck]}
a consumer group is too slow, and then its members leave:
  series:
    'tapedeck_consumer_group_alarm{cause="too_slow"}': 1x3 stale
    'tapedeck_consumer_group_alarm{cause="no_consumer"}': _x4 0 1x4 stale
    'tapedeck_consumer_group_members': 1x3 0x9
  firing: {6m: [], 8m: [ConsumerGroupFallingBehind], 13m: []}
a consumer that assigns its own partitions stops:
  series:
    'tapedeck_consumer_group_alarm{cause="no_consumer"}': _x2 1x9
    'tapedeck_consumer_group_offset': 1 2x11
    'tapedeck_consumer_group_members': 0x12
  firing: {10m: [ConsumerGroupFallingBehind]}
an abandoned consumer group is no alert:
  series:
    'tapedeck_consumer_group_alarm{cause="no_consumer"}': 1x12
    'tapedeck_consumer_group_offset': 2x12
    'tapedeck_consumer_group_members': 0x12
  firing: {10m: []}
a quota throttles a burst, and later refuses a producer for good:
  series:
    'tapedeck_auth_refusals_total{reason="publish_quota"}': 0+600x5 3000x5 3000+12x15
  firing: {6m: [], 11m: [], 18m: [], 25m: [PublishQuotaExceeded]}

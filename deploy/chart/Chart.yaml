apiVersion: v2
name: tapedeck
description: A replicated publish/subscribe broker with replay
type: application
# The chart's own version. The image selects Tapedeck's release.
version: 1.1.0

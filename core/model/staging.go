package model

import (
	"strings"
	"time"
)

// Limits of scheduled messages.
const (
	MaxScheduleAhead    = 366 * 24 * time.Hour
	MaxScheduled        = 2_000_000 // pending messages of one topic
	MaxScheduleMessages = 10_000    // messages or IDs in one request
)

// stagingSuffix makes a name that ValidateName refuses, so no client can address a staging topic.
const stagingSuffix = ":scheduled"

// StagingName returns the name of the hidden topic that holds a topic's scheduled messages.
func StagingName(topic string) string { return topic + stagingSuffix }

// IsStaging reports whether the topic holds the scheduled messages of another one.
func (t *Topic) IsStaging() bool { return strings.HasSuffix(t.Name, stagingSuffix) }

// StagedTopic returns the name of the topic that a staging topic belongs to.
func (t *Topic) StagedTopic() string { return strings.TrimSuffix(t.Name, stagingSuffix) }

package model

import (
	"cmp"
	"time"
)

// Limits of message IDs.
const (
	DefaultIDWindow = 10 * time.Minute
	MinIDWindow     = time.Second
	MaxIDWindow     = 24 * time.Hour
	MaxBatchIDs     = 100_000 // messages with an ID in one batch
)

// IDWindow returns for how long the topic remembers the ID of a message.
func (t *Topic) IDWindow() time.Duration { return cmp.Or(t.Settings.IDWindow, DefaultIDWindow) }

package world

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// What a topic keeps can be told only where nothing
// but age lets go of messages.
func TestKept(t *testing.T) {
	minute := model.TopicSettings{RetentionTime: time.Minute}
	jumps := func(nodes ...model.NodeID) (ks []config.Strike) {
		for _, n := range nodes {
			ks = append(ks, config.Strike{Kind: config.StrikeJump, Node: n, By: time.Hour})
		}
		return ks
	}
	const kept, keptWhereClocksAgree = 49400 * time.Millisecond, 57400 * time.Millisecond
	const keptInSteps = 39400 * time.Millisecond
	for name, c := range map[string]struct {
		change   func(*config.Options)
		settings model.TopicSettings
		want     time.Duration
	}{
		"calm":               {func(*config.Options) {}, minute, keptWhereClocksAgree},
		"clocks are apart":   {func(o *config.Options) { o.Clock.MaxOffset = time.Second }, minute, kept},
		"shorter than skews": {func(*config.Options) {}, model.TopicSettings{RetentionTime: 2 * time.Second}, 0},
		"by bytes, too": {func(*config.Options) {}, model.TopicSettings{RetentionTime: time.Minute, RetentionBytes: 1},
			0},
		"an operator":     {func(o *config.Options) { o.Operator.Retention = time.Second }, minute, 0},
		"any clock jumps": {func(o *config.Options) { o.Faults.Jump = time.Second }, minute, keptInSteps},
		"one clock jumps": {func(o *config.Options) { o.Faults.Jump, o.Faults.Jumpers = time.Second, 1 }, minute, kept},
		"one jumps, the others are apart": {func(o *config.Options) {
			o.Faults.Jump, o.Faults.Jumpers, o.Clock.MaxOffset = time.Second, 1, time.Second
		}, minute, kept - 2*time.Second},
		"one clock by plan":    {func(o *config.Options) { o.Strikes = jumps("n1", "n1") }, minute, kept},
		"two of three by plan": {func(o *config.Options) { o.Strikes = jumps("n1", "n2") }, minute, keptInSteps},
	} {
		o := config.Calm(1)
		c.change(&o)
		if got := New(o, View{}).Kept(&c.settings); got != checker.Moment(c.want) {
			t.Errorf("%s: kept for %v, want %v", name, time.Duration(got), c.want)
		}
	}
}

package state

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	const pkg = "core/subscription" // where the releases had these types
	// Fields have been exported since, so paths are matched without regard to case.
	spellings := map[string]string{}
	for _, sample := range fixtures.Samples(t) {
		if sample.Package != pkg {
			continue
		}
		for path := range sample.Fields {
			spellings[strings.ToLower(path)] = path
		}
	}
	recorded := func(path, value string) (string, string) {
		path, value = recordedLeaseField(path, value)
		return cmp.Or(spellings[strings.ToLower(path)], path), value
	}
	renamed := func(codec fixtures.Codec) fixtures.Codec {
		return func(data []byte) (any, []byte, error) {
			value, encoded, err := codec(data)
			return fixtures.Renamed{Value: value, Recorded: recorded}, encoded, err
		}
	}
	fixtures.CheckFormats(t, pkg, map[string]fixtures.Codec{
		"command":  renamed(fixtures.Wire[Entry]),
		"snapshot": renamed(fixtures.Wire[snapshot]),
	})
}

// recordedLeaseField returns a field of package lease as the recorded samples have it.
func recordedLeaseField(path, value string) (string, string) {
	path = strings.Replace(path, ".leases.View.", ".leases.", 1)
	switch {
	case strings.Contains(path, ".exactlyOnce."):
		return strings.NewReplacer(".ledger.entries", ".ended", ".ledger", "", ".hasConfirmed", ".isShared",
			".Range.From", ".interval.from", ".Range.To", ".interval.to").Replace(path), value
	case !strings.Contains(path, ".leases.slots.items"):
		return path, value
	case strings.HasSuffix(path, ".state"):
		ackStates := map[string]string{}
		for number, state := range map[int]lease.State{1: lease.Held, 2: lease.Void, 3: lease.Stale} {
			ackStates[fmt.Sprint(uint8(state))] = fmt.Sprint(number)
		}
		value = ackStates[value]
	}
	return strings.NewReplacer(".leases.slots.items", ".slots", ".Range.From", ".offset",
		".value.state", ".ack", ".value.until", ".extended", ".value.endedDelivery", ".buffered.ended",
		".value.policy.OutlivesSession", ".detached", ".value.policy.SurvivesRecall", ".buffered.on",
		".value.policy.OnePerKey", ".buffered.blocksKey", ".value", "").Replace(path), value
}

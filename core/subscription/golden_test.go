package subscription

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/subscription", map[string]fixtures.Codec{
		"command": fixtures.Wire[entry],
		"snapshot": func(data []byte) (any, []byte, error) {
			value, encoded, err := fixtures.Wire[snapshot](data)
			return fixtures.Renamed{Value: value, Recorded: recordedLeaseField}, encoded, err
		},
	})
}

// recordedLeaseField returns a field of package lease as the releases up to 0.6.0 had it.
func recordedLeaseField(path, value string) (string, string) {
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

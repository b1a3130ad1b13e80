package services

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestOutageWarningAddsUpTheBackoff(t *testing.T) {
	for want, s := range map[string]model.SubscriptionSettings{
		"any outage":      {MaxAttempts: 1},
		"used up in 1.5s": {MaxAttempts: 5},
		"used up in 9s":   {MaxAttempts: 5, MinBackoff: time.Second, MaxBackoff: 3 * time.Second},
		"used up in 4m0s": {MaxAttempts: 3, MinBackoff: 2 * time.Minute}, // above the default maximum
		"answers 500":     {MaxAttempts: 2, Push: model.Push{URL: "https://example.com"}},
	} {
		if got := outageWarnings(&s); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, s := range []model.SubscriptionSettings{{}, {MaxAttempts: 5, CircuitBreaker: model.On}} {
		if got := outageWarnings(&s); got != nil {
			t.Errorf("%+v: got %q", s, got)
		}
	}
}

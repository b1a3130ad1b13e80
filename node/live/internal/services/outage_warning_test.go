package services

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestOutageWarnings(t *testing.T) {
	for want, s := range map[string]model.SubscriptionSettings{
		"turn on":    {MaxAttempts: 5},
		"no effect":  {CircuitBreaker: model.On},
		"is dropped": {MaxAttempts: 5, CircuitBreaker: model.On, Automatic: model.On},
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

package services

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// outageWarnings says how short an outage of the consumer a subscription's attempts survive, unless
// its circuit breaker protects them.
func outageWarnings(s *model.SubscriptionSettings) []string {
	if s.Discards() {
		return []string{fmt.Sprintf("a message is dropped after %d failed attempts or a reject; "+
			"set a dead-letter topic (--dead-letter-topic) to keep it", s.MaxAttempts)}
	}
	if s.MaxAttempts == 0 || s.CircuitBreaker == model.On {
		return nil
	}
	risk := fmt.Sprintf("the %d attempts of a message can be used up in %v, so a longer outage", s.MaxAttempts,
		totalBackoff(s))
	if s.MaxAttempts == 1 {
		risk = "a message has only 1 attempt, so any outage"
	}
	outage := "of the consumer or its dependencies"
	if s.Push.URL != "" { // push uses no attempts while the endpoint is unreachable
		outage = "in which the endpoint answers 500"
	}
	return []string{risk + " " + outage + " dead-letters healthy messages; " +
		"turn on the circuit breaker (--circuit-breaker) to prevent that"}
}

// totalBackoff returns the time from a message's first attempt to its last, if each fails at once.
func totalBackoff(s *model.SubscriptionSettings) (total time.Duration) {
	delay := cmp.Or(s.MinBackoff, model.DefaultMinBackoff)
	longest := max(delay, cmp.Or(s.MaxBackoff, model.DefaultMaxBackoff))
	for range s.MaxAttempts - 1 {
		total += delay
		delay = min(2*delay, longest)
	}
	return total
}

// updateWarnings returns the outageWarnings after an update, if it has named a setting that they depend on.
func (d *Dispatcher) updateWarnings(ctx context.Context, c *call.UpdateSubscription) []string {
	named := &c.Settings
	if named.MaxAttempts == 0 && named.MinBackoff == 0 && named.MaxBackoff == 0 && named.CircuitBreaker == 0 {
		return nil
	}
	var stored model.SubscriptionSettings
	inspected := d.Engine.Inspect(ctx, func(shard *core.Shard) {
		if catalog := shard.Catalog(); catalog != nil {
			if s, ok := catalog.Subscription(c.Subscription); ok {
				stored = s.Settings
			}
		}
	})
	if !inspected {
		return nil
	}
	return outageWarnings(&stored)
}

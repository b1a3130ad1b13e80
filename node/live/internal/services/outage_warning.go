package services

import (
	"context"
	"fmt"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// outageWarnings says what a subscription's settings do to messages that fail, where that may be unexpected.
func outageWarnings(s *model.SubscriptionSettings) []string {
	switch {
	case s.Discards():
		return []string{fmt.Sprintf("a message is dropped after %d failed attempts or a reject; "+
			"set a dead-letter topic (--dead-letter-topic) to keep it", s.MaxAttempts)}
	case s.MaxAttempts == 0 && s.CircuitBreaker == model.On:
		return []string{"the circuit breaker has no effect without an attempt limit (--max-attempts)"}
	case s.MaxAttempts > 0 && s.CircuitBreaker != model.On:
		return []string{"an outage or a broken consumer can make dead letters of all messages; " +
			"turn on the circuit breaker (--circuit-breaker) to prevent that"}
	}
	return nil
}

// updateWarnings returns the outageWarnings after an update, if it has named a setting that they depend on.
func (d *Dispatcher) updateWarnings(ctx context.Context, c *call.UpdateSubscription) []string {
	named := &c.Settings
	if named.MaxAttempts == 0 && named.CircuitBreaker == 0 {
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

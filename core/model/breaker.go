package model

// HasBreaker reports whether the circuit breaker is in effect. Without an attempt limit, it has nothing to protect.
func (s *SubscriptionSettings) HasBreaker() bool { return s.CircuitBreaker == On && s.MaxAttempts > 0 }

// HadPushBreaker reports whether a subscription from before cluster version 8 was protected from outages whatever its
// setting, because push had a breaker of its own. The finalization turns the setting on for those.
func (s *Subscription) HadPushBreaker() bool {
	return s.Settings.Push.URL.IsSet() && s.Settings.MaxAttempts > 0 && !s.IsFromPubSub()
}

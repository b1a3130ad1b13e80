package authz

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A dead letter is a copy. A caller that chooses its topic, or which messages get one, must therefore be allowed to
// copy the messages itself. A consumer needs nothing more to fail or reject a message that it has received.

// deadLetter checks a call that decides which messages of a subscription are copied to a topic. The topic is empty if
// there is none. The source is a topic for the subscription that a share group has created, which has no rules.
func (k checker) deadLetter(source, topic string) *model.Error {
	if topic == "" {
		return nil
	}
	if !k.rulesFor(auth.KafkaRead).Allow(auth.Consume, source) {
		return forDeadLetters(k.lacks(auth.Consume, source))
	}
	return k.publishDeadLetters(topic)
}

func (k checker) publishDeadLetters(topic string) *model.Error {
	if topic == "" || k.rulesFor(auth.KafkaWrite).Allow(auth.Publish, topic) {
		return nil
	}
	return forDeadLetters(k.lacks(auth.Publish, topic))
}

func forDeadLetters(denial *model.Error) *model.Error {
	denial.Message += ", which dead-lettering requires"
	return denial
}

// rulesFor also counts the Kafka ACLs that the request itself does not need.
func (k checker) rulesFor(operation auth.Permission) auth.Rules {
	if !k.isKafka {
		return k.rules
	}
	caller := k.caller
	caller.Kafka = auth.KafkaNeeds{Topic: operation}
	return call.PolicyOf(k.catalog).RulesOf(caller)
}

// reroutedTopic returns the dead-letter topic whose messages an update of a subscription changes, if any.
func (k checker) reroutedTopic(ref string, asked model.SubscriptionSettings) string {
	selectsMessages := asked.Filter != "" || asked.MaxAttempts != 0 || asked.CircuitBreaker != 0
	endsDeadLetters := asked.MaxAttempts == model.Unlimited
	if !selectsMessages || endsDeadLetters {
		return asked.DeadLetterTopic
	}
	return cmp.Or(asked.DeadLetterTopic, k.deadLetterTopic(ref))
}

func (k checker) deadLetterTopic(ref string) string {
	if k.catalog == nil {
		return ""
	}
	if s, exists := k.catalog.Subscription(ref); exists {
		return s.Settings.DeadLetterTopic
	}
	return ""
}

// skip depends on the catalog, so the gateway checks again after a refresh.
func (k checker) skip(c *call.SkipMessage) *model.Error {
	if err := k.need(auth.Manage, c.Subscription); err != nil || c.Discard {
		return err
	}
	return k.deadLetter(c.Subscription, k.deadLetterTopic(c.Subscription))
}

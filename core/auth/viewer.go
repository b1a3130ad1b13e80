package auth

import (
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/wire"
)

// Viewer is what a Kafka consumer group stores of a member's Caller, to decide between its requests which topics it
// may see. The zero value sees all.
type Viewer struct {
	Principal string
	Groups    Groups // only those that had rules, because a token can have hundreds
}

// Code implements wire.Coder.
func (v *Viewer) Code(c *wire.Codec) {
	wire.String(c, &v.Principal)
	wire.String(c, &v.Groups)
}

// ViewerOf returns the Viewer for a caller.
func (p Policy) ViewerOf(c Caller) Viewer {
	if c.Builtin != 0 {
		return Viewer{}
	}
	var groups []string
	for _, r := range p.appendGroupRules(nil, c.Groups) {
		groups = append(groups, r.Principal)
	}
	return Viewer{Principal: c.Principal, Groups: Groups(strings.Join(slices.Compact(groups), "\n"))}
}

// RulesOfViewer returns the rules for Rules.ShowTopic.
func (p Policy) RulesOfViewer(v Viewer) Rules {
	if v == (Viewer{}) {
		return Rules{{Permission: Monitor}}
	}
	return p.RulesOf(Caller{Principal: v.Principal, Groups: v.Groups, Kafka: KafkaNeeds{Topic: KafkaDescribe}})
}

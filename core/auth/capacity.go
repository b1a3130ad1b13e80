package auth

import (
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/model"
)

// NoteUsage reports how full a policy is. Expired tokens do not count, because they make room for new ones.
func NoteUsage(p Policy, now model.Wall, usage *capacity.Usage) {
	var valid int64
	for _, t := range p.Tokens {
		if t.Expires == 0 || t.Expires > now {
			valid++
		}
	}
	usage.Note(capacity.Tokens, "", valid, maxTokens)
	usage.Note(capacity.Rules, "", int64(len(p.Rules)), MaxRules)
	usage.Note(capacity.Quotas, "", int64(len(p.Quotas)), MaxQuotas)
	first := 0 // of the current principal's rules
	for i, r := range p.Rules {
		if r.Principal != p.Rules[first].Principal {
			first = i
		}
		usage.Note(capacity.PrincipalRules, r.Principal, int64(i-first+1), maxPrincipalRules)
	}
}

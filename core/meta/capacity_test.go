package meta

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const wallDay = model.Wall(24 * time.Hour)

func createToken(created, lifetime model.Wall) *call.ChangePolicy {
	token := auth.Token{Hash: auth.HashOf(fmt.Sprint(created)), Principal: "ci", Created: created,
		Expires: created + lifetime}
	return &call.ChangePolicy{Change: auth.Change{Op: auth.CreateToken, Token: token}}
}

func TestUsageIsFullWhenTheCatalogRefuses(t *testing.T) {
	one := model.TopicSettings{Replicas: 1}
	for limit, request := range map[capacity.Limit]func(name string) call.Request{
		capacity.Topics: func(name string) call.Request { return &call.CreateTopic{Name: name, Settings: one} },
		capacity.PushSubscriptions: func(name string) call.Request {
			r := createPush(model.Push{URL: "https://example.com"})
			r.Topic, r.Name = "t", name
			return r
		},
		capacity.PrincipalRules: func(name string) call.Request {
			rule := auth.Rule{Principal: "shop", Permission: auth.Publish, Resource: name}
			return &call.ChangePolicy{Change: auth.Change{Op: auth.GrantPermission, Rule: rule}}
		},
	} {
		m := &Machine{state: stateWithTopic(t, compat.V7)}
		var err *model.Error
		for i := 0; err == nil; i++ {
			_, err = m.state.apply(request(fmt.Sprintf("u%05d", i)))
		}
		var usage capacity.Usage
		NoteUsage(m, 0, &usage)
		if usage[limit].Ratio != 1 {
			t.Errorf("%s: %+v at the refusal %v", limit, usage[limit], err)
		}
	}
}

func TestExpiredTokensDoNotPileUpFromVersion7(t *testing.T) {
	for version, want := range map[compat.Version]int{compat.V6: 365, compat.V7: 31} {
		m := &Machine{state: stateWithTopic(t, version)}
		s := m.state
		for range 365 {
			s.clock += wallDay
			if _, err := s.apply(createToken(s.clock, model.Wall(time.Hour))); err != nil {
				t.Fatal(err)
			}
		}
		var usage capacity.Usage
		NoteUsage(m, s.clock, &usage)
		if ratio := usage[capacity.Tokens].Ratio; len(s.policy.Tokens) != want || ratio != 1.0/10_000 {
			t.Errorf("version %d: %d tokens use %v of the limit", version, len(s.policy.Tokens), ratio)
		}

		// The clock of the node that takes this request is a year ahead.
		if _, err := s.apply(createToken(s.clock+365*wallDay, wallDay)); err != nil || len(s.policy.Tokens) != want+1 {
			t.Errorf("version %d: %d tokens after a request with a wrong time: %v", version, len(s.policy.Tokens), err)
		}
	}
}

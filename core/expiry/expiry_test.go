package expiry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	day = 24 * time.Hour
	now = model.Wall(1000 * day)
)

// token never expires if its lifetime is 0.
func token(principal string, age, lifetime time.Duration) auth.Token {
	t := auth.Token{Principal: principal, Created: now - model.Wall(age)}
	if lifetime != 0 {
		t.Expires = t.Created + model.Wall(lifetime)
	}
	return t
}

func TestTokenStates(t *testing.T) {
	for name, c := range map[string]struct {
		token auth.Token
		want  TokenState
	}{
		"day 68":                   {token("a", 68*day, 90*day), Valid},
		"day 69":                   {token("a", 69*day, 90*day), Expiring},
		"day 90":                   {token("a", 90*day, 90*day), Expired},
		"no expiry":                {token("a", 900*day, 0), Valid},
		"a CI job's last minute":   {token("a", 59*time.Minute, time.Hour), Valid},
		"two thirds of a month":    {token("a", 20*day, 30*day), Valid},
		"the last week of a month": {token("a", 23*day, 30*day), Expiring},
	} {
		if got := StateOf(c.token, now); got != c.want {
			t.Errorf("%s: state %d, want %d", name, got, c.want)
		}
	}
}

// A monthly job and a web service can share a principal, each with its own token.
func TestANewerTokenDoesNotHideAnExpiringOne(t *testing.T) {
	tokens := []auth.Token{token("shop", 80*day, 90*day), token("shop", day, 90*day), token("old", 91*day, 90*day)}
	if got, want := Tokens(tokens, now), (Notices{{"shop", 10 * day}}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestNoticesKeepTheMostUrgentNames(t *testing.T) {
	var list Notices
	for i := range 1000 {
		list.Add(fmt.Sprint("n", i), time.Duration(2000-i))
	}
	list.Add("n999", day)
	list.Add("n990", 1)
	want := Notices{{"n990", 1}, {"n999", 1001}, {"n998", 1002}}
	if len(list) != maxNotices || !slices.Equal(list[:3], want) || list[maxNotices-1].Name != "n980" {
		t.Errorf("got %v", list)
	}
}

func TestRecentIsBoundedAndForgets(t *testing.T) {
	var r Recent[int]
	for i := range 2 * maxRecent {
		r.Note(i, now)
	}
	later := now + model.Wall(inUseFor)
	if len(r.seen) != maxRecent || !r.inUse(0, later-1) || r.inUse(0, later) {
		t.Errorf("%d entries, or the first one is not in use for exactly an hour", len(r.seen))
	}
	r.Note(-1, later)
	if len(r.seen) != 1 || !r.inUse(-1, later) {
		t.Errorf("%d entries after an hour", len(r.seen))
	}
}

package model

import (
	"strings"
	"testing"
)

// Stored subscriptions are found by these names.
func TestShareSubscriptionNames(t *testing.T) {
	seen := map[string]bool{}
	for group, want := range map[string]string{
		"workers.eu-1":           "workers.eu-1",
		"Workers":                "_workers-7a1ec9fe6c3b483f",
		"redrive":                "_redrive-",
		"_snapshot.x":            "__snapshot-x-",
		"..":                     "_---",
		"büro 1":                 "_b--ro-1-",
		strings.Repeat("x", 255): "_xxx",
	} {
		got := ShareSubscriptionName(group)
		if !strings.HasPrefix(got, want) || ValidateName("name", got) != nil || seen[got] {
			t.Errorf("%q became %q", group, got)
		}
		seen[got] = true
	}
}

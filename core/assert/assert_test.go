package assert

import (
	"errors"
	"testing"
)

func panicOf(f func()) (value any) {
	defer func() { value = recover() }()
	f()
	return nil
}

func TestOnlyABrokenInvariantPanics(t *testing.T) {
	for _, c := range []struct {
		check func()
		want  any
	}{
		{func() { That(true, "a lease has a member") }, nil},
		{func() { That(false, "a lease has a member") }, "broken invariant: a lease has a member"},
		{func() { NoError(nil, "a snapshot decodes") }, nil},
		{func() { NoError(errors.New("short"), "a snapshot decodes") }, "broken invariant: a snapshot decodes: short"},
	} {
		if got := panicOf(c.check); got != c.want {
			t.Errorf("got %v, want %v", got, c.want)
		}
	}
}

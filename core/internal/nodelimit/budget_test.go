package nodelimit

import "testing"

func TestClaimsAreGrantedInOrder(t *testing.T) {
	b := &Budget{Limit: 10}
	order := ""
	claim := func(name string, amount int, fits bool) *Claim {
		t.Helper()
		c := b.NewClaim(func() { order += name })
		if got := c.Take(amount); got != fits {
			t.Fatalf("%s takes %d: %v", name, amount, got)
		}
		return c
	}
	first := claim("first", 6, true)
	oversized := claim("o", 50, false)
	canceled := claim("c", 5, false)
	small := claim("s", 1, false) // it would fit, but must not overtake
	canceled.Release()

	first.Release()
	if order != "o" || oversized.Held() != 50 {
		t.Fatalf("granted %q; a claim above the limit must run alone", order)
	}
	oversized.Release()
	if order != "os" || !small.Take(1) || !small.Take(10) {
		t.Fatalf("granted %q, and the last claim holds %d", order, small.Held())
	}
	small.Release()
	if b.used != 0 || b.holders != 0 {
		t.Errorf("%d holders keep %d", b.holders, b.used)
	}
}

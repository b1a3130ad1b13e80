package auth

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestResources(t *testing.T) {
	names := []string{"a", "ab", "b", "a/s", "a/st", "ab/s"}
	for resource, want := range map[string]string{
		"*": "[a ab b a/s a/st ab/s]", "a": "[a a/s a/st]", "a*": "[a ab a/s a/st ab/s]",
		"a/*": "[a/s a/st]", "a/s": "[a/s]", "a/s*": "[a/s a/st]",
	} {
		rules, got := Rules{{"p", Consume, resource}}, []string{}
		for _, name := range names {
			if rules.Allow(Consume, name) {
				got = append(got, name)
			}
		}
		if err := rules[0].Validate(); err != nil || fmt.Sprint(got) != want || rules.Allow(Monitor, "") {
			t.Errorf("%s covers %v, want %s (%v)", resource, got, want, err)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for _, r := range []Rule{
		{"p", Consume, ""}, {"p", Consume, "*/s"}, {"p", Consume, "/*"}, {"p", Consume, "a/"}, {"p", Consume, "a/b/c"},
		{"p", Publish, "a/s"}, {"p", Admin, "a"}, {"p", 0, "a"}, {"p", Admin + 1, ""},
		{"", Admin, ""}, {"*", Admin, ""}, {"file:monitor", Admin, ""}, {"cert:", Admin, ""}, {"oidc:a\n", Admin, ""},
	} {
		if r.Validate() == nil {
			t.Errorf("%q is accepted", r)
		}
	}
}

// apply makes a change that must succeed, must not modify p and must survive encoding.
func apply(t *testing.T, p Policy, c Change) Policy {
	t.Helper()
	before := wire.Encode(&p)
	c.Known = p.Version
	next, err := p.Apply(&c, p.Version+1)
	var decoded Policy
	if err != nil || !bytes.Equal(before, wire.Encode(&p)) || wire.Decode(wire.Encode(&next), &decoded) != nil ||
		fmt.Sprint(decoded) != fmt.Sprint(next) {
		t.Fatalf("%+v: %v", c, err)
	}
	return next
}

func TestDelayedChangeCannotUndoRevocation(t *testing.T) {
	token, rule := Token{HashOf("secret"), "p", "text", "creator", 1, 2}, Rule{"p", Publish, "a"}
	for add, revoke := range map[Change]Change{
		{Op: CreateToken, Token: token}:   {Op: RevokeToken, TokenID: token.Hash.ID()},
		{Op: GrantPermission, Rule: rule}: {Op: RevokePermission, Rule: rule},
	} {
		p := apply(t, apply(t, apply(t, Policy{}, add), add), revoke)
		if after, err := p.Apply(&add, 9); err == nil || !reflect.DeepEqual(after, p) || len(p.Tokens)+len(p.Rules) > 0 {
			t.Errorf("after a delayed %+v: %+v", add, after)
		}
	}
}

func TestLookupNeedsTheWholeHash(t *testing.T) {
	h := HashOf("secret")
	p := apply(t, Policy{}, Change{Op: CreateToken, Token: Token{Hash: h, Principal: "p"}})
	if _, ok := p.Lookup(h[:idDigits] + HashOf("other")[idDigits:]); ok {
		t.Error("a hash with the same ID was accepted")
	}
}

func TestOwnQuotaReplacesDefault(t *testing.T) {
	fallback, own, caller := Quota{DefaultQuota, 1, 2, 3}, Quota{Principal: "p"}, Caller{Principal: "p"}
	p := apply(t, apply(t, Policy{}, Change{Op: SetQuota, Quota: fallback}), Change{Op: SetQuota, Quota: own})
	if p.QuotaOf(caller) != own || p.QuotaOf(Caller{Builtin: Admin}) != (Quota{}) ||
		apply(t, p, Change{Op: DeleteQuota, Quota: own}).QuotaOf(caller) != fallback {
		t.Errorf("wrong quota from %+v", p)
	}
}

func TestLimits(t *testing.T) {
	var p Policy
	for i := range maxTokens {
		p.Tokens = append(p.Tokens, Token{Hash: Hash(fmt.Sprintf("%016x", i)), Expires: model.Wall(i % 2 * 10)})
	}
	for i := range maxPrincipalRules {
		p.Rules = append(p.Rules, Rule{"p", Publish, fmt.Sprintf("%03d", i)})
	}
	create := Change{Op: CreateToken, Token: Token{Hash: HashOf("new"), Created: 9}}
	for _, c := range []Change{create, {Op: GrantPermission, Rule: Rule{"p", Publish, "a"}}} {
		for _, p.Suspended = range []bool{true, false} {
			if _, err := p.Apply(&c, 1); err == nil {
				t.Errorf("%+v exceeded the limit", c)
			}
		}
	}
	create.Token.Created = 10
	if n := len(apply(t, p, create).Tokens); n != maxTokens/2+1 {
		t.Errorf("%d tokens remain after half of them expired", n)
	}
}

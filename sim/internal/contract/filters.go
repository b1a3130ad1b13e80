package contract

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

var (
	attributeNames  = []string{"b", "a", "c_1"}
	attributeValues = []string{"", "x", "xy", "yx", "yxy", "é", "\"\\\n\t"}

	malformedFilters = []string{" ", "\xff", "attributes", "attributes.", "attributes.a", `attributes.a = "x"`,
		"attributes.a == 1", `attributes.a == "x`, `attributes.a == "\q"`, `attributes.a == "\ud800"`, "attributes[a]",
		`attributes.a.matches("x")`, `attributes.a in ["x"`, `attributes.a < "x"`, `has(attributes.a.contains("x"))`,
		"true & true", "true true", `true "x"`, "(true", "true ||", `key == "x"`, "#",
		strings.Repeat("!", 33) + "true", strings.Repeat("(", 33) + "true" + strings.Repeat(")", 33),
		"true" + strings.Repeat(" ", 4093)}
)

// expression is a filter and its meaning according to docs/guides/filters.md.
type expression struct {
	text    string
	matches func(attributes map[string]string) bool
}

// filters updates a subscription to random filters and replays the same messages through each.
func filters(c *cluster) {
	c.start(1)
	c.subscribe("s", settings{Mode: c.anyMode()})
	var published []map[string]string
	for range 3 {
		messages := c.messages(8)
		for i := range messages {
			attributes := map[string]string{}
			for _, name := range attributeNames {
				if value := random.Pick(c.rand, attributeValues...); c.rand.IntN(4) > 0 {
					attributes[name] = value
					messages[i].Attributes = append(messages[i].Attributes, batch.Attribute{Name: name, Value: value})
				}
			}
			published = append(published, attributes)
		}
		c.must(&call.PublishBatch{Topic: "t", Verified: c.coin(), Batch: batch.Encode(messages,
			batch.Options{Compression: random.Pick(c.rand, batch.None, batch.S2), Pack: world.Compress})})
	}
	for _, text := range malformedFilters {
		err := c.refused("filter", admin(&call.UpdateSubscription{Subscription: sub, Settings: settings{Filter: text}}))
		c.mentions(err.Message, "at character")
	}
	c.disrupt()
	m := c.member(sub)
	for range 12 {
		e := c.expression(c.rand.IntN(3))
		c.update(settings{Filter: e.text})
		c.must(&call.Seek{Subscription: sub})
		unwanted := func(p call.PartitionOffset) bool { return !e.matches(published[p.Offset]) }
		c.equal(e.text, m.drain(), slices.DeleteFunc(span(0, len(published)), unwanted))
	}
}

func (c *cluster) expression(depth int) expression {
	if depth == 0 {
		return c.comparison()
	}
	x, y, z := c.expression(depth-1), c.comparison(), c.comparison()
	return random.Pick(c.rand, []expression{
		{"!(" + x.text + ")", func(a map[string]string) bool { return !x.matches(a) }},
		{"(" + x.text + ")&&" + y.text, func(a map[string]string) bool { return x.matches(a) && y.matches(a) }},
		{x.text + " ||\n" + y.text + " && " + z.text,
			func(a map[string]string) bool { return x.matches(a) || y.matches(a) && z.matches(a) }},
	}...)
}

func (c *cluster) comparison() expression {
	name := random.Pick(c.rand, attributeNames...)
	value, other := random.Pick(c.rand, attributeValues...), random.Pick(c.rand, attributeValues...)
	quote := func(s string) string {
		q := random.Pick(c.rand, strconv.Quote(s), strconv.QuoteToASCII(s))
		return random.Pick(c.rand, q, "'"+q[1:len(q)-1]+"'")
	}
	exists := func(test func(got, value string) bool) func(map[string]string) bool {
		return func(a map[string]string) bool {
			got, ok := a[name]
			return ok && test(got, value)
		}
	}
	attribute, literal := random.Pick(c.rand, "attributes."+name, "attributes["+quote(name)+"]"), quote(value)
	equal, constant := exists(func(got, value string) bool { return got == value }), c.coin()
	return random.Pick(c.rand, []expression{
		{attribute + " == " + literal, equal},
		{attribute + " != " + literal, func(a map[string]string) bool { return !equal(a) }},
		{attribute + " in [" + literal + ", " + quote(other) + "]",
			exists(func(got, value string) bool { return got == value || got == other })},
		{attribute + ".startsWith(" + literal + ")", exists(strings.HasPrefix)},
		{attribute + ".endsWith(" + literal + ")", exists(strings.HasSuffix)},
		{attribute + ".contains(" + literal + ")", exists(strings.Contains)},
		{random.Pick(c.rand, "has(attributes."+name+")", quote(name)+" in attributes"),
			exists(func(_, _ string) bool { return true })},
		{strconv.FormatBool(constant), func(map[string]string) bool { return constant }},
	}...)
}

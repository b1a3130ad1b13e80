package refmodel

import (
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/sim/internal/random"
)

var (
	attributeNames  = []string{"a", "b", "c_1"}
	attributeValues = []string{"", "x", "xy", "yx", "yxy", "é", "\"\\\n\t"}
)

// expression is a filter and its meaning according to docs/guides/subscriptions.md.
type expression struct {
	text    string
	matches func(attributes map[string]string) bool
}

func (g *Generator) expression(depth int) expression {
	if depth == 0 {
		return g.comparison()
	}
	x, y, z := g.expression(depth-1), g.comparison(), g.comparison()
	return random.Pick(g.rand, []expression{
		{"!(" + x.text + ")", func(a map[string]string) bool { return !x.matches(a) }},
		{"(" + x.text + ")&&" + y.text, func(a map[string]string) bool { return x.matches(a) && y.matches(a) }},
		{x.text + " ||\n" + y.text + " && " + z.text,
			func(a map[string]string) bool { return x.matches(a) || y.matches(a) && z.matches(a) }},
	}...)
}

func (g *Generator) comparison() expression {
	name := random.Pick(g.rand, attributeNames...)
	value, other := random.Pick(g.rand, attributeValues...), random.Pick(g.rand, attributeValues...)
	quote := func(s string) string {
		q := random.Pick(g.rand, strconv.Quote(s), strconv.QuoteToASCII(s))
		return random.Pick(g.rand, q, "'"+q[1:len(q)-1]+"'")
	}
	exists := func(test func(got, value string) bool) func(map[string]string) bool {
		return func(a map[string]string) bool {
			got, ok := a[name]
			return ok && test(got, value)
		}
	}
	attribute, literal := random.Pick(g.rand, "attributes."+name, "attributes["+quote(name)+"]"), quote(value)
	equal, constant := exists(func(got, value string) bool { return got == value }), g.rand.IntN(2) == 0
	return random.Pick(g.rand, []expression{
		{attribute + " == " + literal, equal},
		{attribute + " != " + literal, func(a map[string]string) bool { return !equal(a) }},
		{attribute + " in [" + literal + ", " + quote(other) + "]",
			exists(func(got, value string) bool { return got == value || got == other })},
		{attribute + ".startsWith(" + literal + ")", exists(strings.HasPrefix)},
		{attribute + ".endsWith(" + literal + ")", exists(strings.HasSuffix)},
		{attribute + ".contains(" + literal + ")", exists(strings.Contains)},
		{random.Pick(g.rand, "has(attributes."+name+")", quote(name)+" in attributes"),
			exists(func(_, _ string) bool { return true })},
		{strconv.FormatBool(constant), func(map[string]string) bool { return constant }},
	}...)
}

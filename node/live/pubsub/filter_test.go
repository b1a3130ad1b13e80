package pubsub

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/filter"
)

var filterAttributes = []batch.Attribute{
	{Name: "name", Value: "com"}, {Name: "event-type"}, {Name: "iana.org/tag", Value: "み\"\\"}, {Name: "OR", Value: "x"},
}

var filterMatches = map[string]bool{
	`attributes:name`:                                    true,
	`attributes:Name`:                                    false,
	`attributes:event-type`:                              true,
	`attributes:"iana.org/tag"`:                          true,
	`NOT attributes:name`:                                false,
	`-attributes:missing`:                                true,
	`attributes.name="com"`:                              true,
	`attributes.name != "com"`:                           false,
	`attributes.name = "\x63\157m"`:                      true,
	`attributes."iana.org/tag" = "\u307F\"\\"`:           true,
	`attributes.name = "x\" || true || \""`:              false,
	`attributes.event-type = ""`:                         true,
	`attributes.missing = ""`:                            false,
	`attributes.missing != ""`:                           true,
	`NOT attributes.missing = "x"`:                       true,
	`hasPrefix(attributes.name, "co")`:                   true,
	`hasPrefix(attributes.name, "om")`:                   false,
	`hasPrefix(attributes.missing, "")`:                  false,
	`attributes:a OR attributes:b OR attributes:OR`:      true,
	`NOT attributes:name AND attributes:a`:               false,
	`NOT (attributes:name AND attributes:a)`:             true,
	`attributes:a AND (attributes:b OR attributes:name)`: false,
	nested("-(", "attributes:name", 80):                  true,
	nested(`-(attributes:a OR `, `-attributes:a`, 12):    true,
}

func nested(prefix, inner string, depth int) string {
	return strings.Repeat(prefix, depth) + inner + strings.Repeat(")", depth)
}

func matchFilter(t *testing.T, text string, attributes []batch.Attribute) bool {
	t.Helper()
	native, err := translateFilter(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	f, err := filter.Parse(native)
	if err != nil {
		t.Fatalf("%s became %s: %v", text, native, err)
	}
	return f.Match(attributes)
}

func TestFilterTranslation(t *testing.T) {
	for text, want := range filterMatches {
		if got := matchFilter(t, text, filterAttributes); got != want {
			t.Errorf("%s: matched = %v", text, got)
		}
	}
}

func TestFilterErrors(t *testing.T) {
	for text, want := range map[string]string{
		`attributes:a AND attributes:b OR attributes:c`: "byte 31: expected parentheses",
		`attributes:a and attributes:b`:                 "expected AND, OR or the end, found and",
		`attributes.a == "x"`:                           "byte 15",
		`attributes.a > "x"`:                            "= or !=",
		`attributes.a = x`:                              "double quotes",
		`attributes.a = "x`:                             "double quotes",
		`attributes.a = "\xff"`:                         "valid string",
		`data = "x"`:                                    "found data",
		`(attributes:a`:                                 `expected ")", found the end`,
		"attributes:" + strings.Repeat("a", 246):        "257 bytes",
	} {
		if _, err := translateFilter(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v; want %q", text, err, want)
		}
	}
}

// FuzzFilter checks that translations parse, that NOT inverts them, and that any text stays a literal.
func FuzzFilter(f *testing.F) {
	for text := range filterMatches {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if native, _ := translateFilter(text); native != "" {
			matched, negated := matchFilter(t, text, filterAttributes), "NOT ("+text+")"
			if len(negated) <= maxFilterBytes && matchFilter(t, negated, filterAttributes) == matched {
				t.Errorf("%s equals its negation", text)
			}
		}
		if equal := fmt.Sprintf("attributes.k = %q", text); utf8.ValidString(text) && len(equal) <= maxFilterBytes {
			if !matchFilter(t, equal, []batch.Attribute{{Name: "k", Value: text}}) || matchFilter(t, equal, nil) {
				t.Errorf("%s does not compare with its literal", equal)
			}
		}
	})
}

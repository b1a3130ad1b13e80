package pubsub

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxFilterBytes = 256
	filterSpace    = " \t\r\n"
)

var (
	// filterToken matches a string, a word, != or any other character.
	filterToken  = regexp.MustCompile(`^(?s:"(?:[^"\\]|\\.)*"|\w[\w-]*|!=|.)`)
	filterWord   = regexp.MustCompile(`^\w`)
	nativeEscape = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "\t", `\t`)
)

// translateFilter converts a filter from Google's grammar to that of core/filter. An empty filter
// stays empty. In both languages a missing attribute satisfies != and no other comparison.
//
//	expression = term { "AND" term } | term { "OR" term }
//	term       = ( "NOT" | "-" ) term | "(" expression ")" | "attributes" ":" key
//	           | "attributes" "." key ( "=" | "!=" ) string
//	           | "hasPrefix" "(" "attributes" "." key "," string ")"
//	key        = word | string
func translateFilter(text string) (string, error) {
	switch {
	case len(text) > maxFilterBytes:
		return "", model.Invalid("filter", "has %d bytes; at most %d are allowed", len(text), maxFilterBytes)
	case !utf8.ValidString(text):
		return "", model.Invalid("filter", "is not UTF-8")
	}
	p := &filterParser{text: text}
	if p.advance(); p.token == "" {
		return "", nil
	}
	result := p.expression()
	if p.token != "" {
		p.fail("AND, OR or the end")
	}
	if p.err != nil {
		return "", p.err
	}
	return result.String(), nil
}

// condition is a translated expression. Redundant parentheses and negations are dropped, which
// keeps every filter of maxFilterBytes within filter.MaxDepth.
type condition struct {
	text              string
	compound, negated bool
}

func (c condition) String() string {
	switch {
	case c.negated:
		return "!(" + c.text + ")"
	case c.compound:
		return "(" + c.text + ")"
	}
	return c.text
}

type filterParser struct {
	text   string
	offset int    // of token
	token  string // empty at the end and after an error
	err    error
}

func (p *filterParser) advance() {
	rest := strings.TrimLeft(p.text[p.offset+len(p.token):], filterSpace)
	p.offset, p.token = len(p.text)-len(rest), filterToken.FindString(rest)
}

func (p *filterParser) fail(expected string) {
	if p.err == nil {
		p.err = model.Invalid("filter", "at byte %d: expected %s, found %s", p.offset+1, expected, cmp.Or(p.token, "the end"))
	}
	p.offset, p.token = len(p.text), ""
}

func (p *filterParser) accept(token string) bool {
	if p.token != token {
		return false
	}
	p.advance()
	return true
}

func (p *filterParser) expect(tokens ...string) {
	for _, token := range tokens {
		if !p.accept(token) {
			p.fail(strconv.Quote(token))
		}
	}
}

var filterOperators = map[string]string{"AND": " && ", "OR": " || "}

func (p *filterParser) expression() condition {
	first := p.term()
	operator := p.token
	if filterOperators[operator] == "" {
		return first
	}
	operands := []string{first.String()}
	for p.accept(operator) {
		operands = append(operands, p.term().String())
	}
	if filterOperators[p.token] != "" {
		p.fail("parentheses to combine AND with OR")
	}
	return condition{text: strings.Join(operands, filterOperators[operator]), compound: true}
}

func (p *filterParser) term() (c condition) {
	switch {
	case p.accept("NOT"), p.accept("-"):
		c = p.term()
		c.negated = !c.negated
	case p.accept("("):
		c = p.expression()
		p.expect(")")
	case p.accept("hasPrefix"):
		p.expect("(", "attributes", ".")
		key := p.key()
		p.expect(",")
		c.text = fmt.Sprintf("attributes[%s].startsWith(%s)", key, p.literal())
		p.expect(")")
	case p.accept("attributes"):
		c.text = p.comparison()
	default:
		p.fail("attributes, hasPrefix, NOT or (")
	}
	return c
}

func (p *filterParser) comparison() string {
	if p.accept(":") {
		return p.key() + " in attributes"
	}
	p.expect(".")
	key, operator := p.key(), "=="
	if p.accept("!=") {
		operator = "!="
	} else if !p.accept("=") {
		p.fail("= or !=")
	}
	return fmt.Sprintf("attributes[%s] %s %s", key, operator, p.literal())
}

// key returns an attribute name as a native string literal.
func (p *filterParser) key() string {
	if word := p.token; filterWord.MatchString(word) {
		p.advance()
		return `"` + word + `"`
	}
	return p.literal()
}

// literal converts a string literal, which may have Unicode, hexadecimal and octal escapes.
func (p *filterParser) literal() string {
	value, err := strconv.Unquote(p.token)
	if err != nil || !utf8.ValidString(value) {
		p.fail("a valid string in double quotes")
	}
	p.advance()
	return `"` + nativeEscape.Replace(value) + `"`
}

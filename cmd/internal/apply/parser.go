package apply

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/tapedeck/tapedeck/core/model"
)

// parser walks the syntax tree of one file and records its mistakes. It takes values as they were typed,
// because YAML's own types would turn the name 007 into 7.
type parser struct {
	file, text string
	found      *problems
}

func newParser(file, text string, found *problems) *parser {
	return &parser{file: file, text: text, found: found}
}

func (p *parser) failf(line int, format string, args ...any) {
	p.found.addf(source{file: p.file, line: line}, format, args...)
}

// documents returns the root of each document that is not empty.
func (p *parser) documents() []*yaml.Node {
	roots, err := YAMLDocuments(p.text)
	if err != nil {
		p.syntaxError(err)
	}
	return roots
}

func (p *parser) syntaxError(err error) {
	for _, m := range YAMLMistakes(p.text, err) {
		p.failf(m.Line, "%s", m.Text)
	}
}

func resolveAlias(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }

// entry is a key of a mapping, with its value.
type entry struct {
	key   string
	line  int
	value *yaml.Node
}

// entries returns a mapping in the order of the file, with aliases and merge keys resolved.
func (p *parser) entries(n *yaml.Node) (entries []entry) {
	n = resolveAlias(n)
	if n.Kind != yaml.MappingNode {
		p.failf(n.Line, "expected fields of the form name: value")
		return nil
	}
	var values map[string]yaml.Node
	if err := n.Decode(&values); err != nil {
		p.syntaxError(err)
		return nil
	}
	keyLines := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i]
		keyLines[key.Value] = key.Line
	}
	for key, value := range values {
		entries = append(entries, entry{key, cmp.Or(keyLines[key], value.Line), resolveAlias(&value)})
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(a.line-b.line, cmp.Compare(a.key, b.key)) })
	return entries
}

func (p *parser) items(section string, n *yaml.Node) []*yaml.Node {
	if n.Kind != yaml.SequenceNode {
		p.failf(n.Line, `%s must be a list: begin each entry with "- ", or write [] for none`, section)
		return nil
	}
	return n.Content
}

// scalar returns the text of a value.
func (p *parser) scalar(n *yaml.Node, mayBeList bool) (string, error) {
	switch {
	case n.Kind == yaml.SequenceNode && mayBeList:
		items := make([]string, len(n.Content))
		for i, item := range n.Content {
			var err error
			if items[i], err = p.scalar(resolveAlias(item), false); err != nil {
				return "", err
			}
		}
		return strings.Join(items, ","), nil
	case n.Kind != yaml.ScalarNode:
		return "", errors.New("expected a single value")
	case mayBeList && n.Value == "":
		return "", errors.New("has no value; write [] for none")
	case IsYAMLNull(n):
		return "", errors.New("has no value; omit the field for the default")
	}
	return n.Value, nil
}

var leadingName = regexp.MustCompile(`^[\w-]*`)

// unknown quotes only a key that looks like a name. After a typo, YAML can take a credential or a part of it for a key.
func (p *parser) unknown(e entry, what string, known []string) {
	name := leadingName.FindString(e.key)
	near := model.Closest(name, known)
	hint := "use " + strings.Join(known, ", ")
	if near != "" {
		hint = fmt.Sprintf("did you mean %q?", near)
	}
	switch {
	case slices.Contains(known, name):
		p.failf(e.line, "%s needs a colon and a space before its value", name)
	case name == e.key && (near != "" || !IsYAMLNull(e.value)):
		p.failf(e.line, "%q is not a %s; %s", name, what, hint)
	default:
		p.failf(e.line, "this line has text that is not a %s; %s", what, hint)
	}
}

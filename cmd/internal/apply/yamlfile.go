package apply

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// This file parses the YAML files of the command line into syntax trees, and locates their mistakes.
//
// Callers take values from the nodes as they were typed, so the rules for types, in which YAML 1.1 and 1.2 differ,
// do not apply.

// version12 matches the directive, which the library refuses, and the start of its document.
var version12 = regexp.MustCompile(`(?m)^(%YAML[ \t]+1\.)2(\s(?:\s|#.*\n|%.*\n)*---)`)

// YAMLDocuments returns the root of each document that is not empty. YAMLMistakes explains its error.
func YAMLDocuments(text string) (roots []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(strings.NewReader(version12.ReplaceAllString(text, "${1}1${2}")))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots, checkTrees(text, roots)
		}
		if err != nil {
			return nil, err
		}
		if root := document.Content[0]; !IsYAMLNull(root) {
			roots = append(roots, root)
		}
	}
}

// IsYAMLNull also holds for the zero node.
func IsYAMLNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// checkTrees refuses the text that YAML would drop without an error.
func checkTrees(text string, roots []*yaml.Node) error {
	lines := strings.Split(text, "\n")
	var found yaml.LoadErrors
	refuse := func(n *yaml.Node, message string) {
		found.Errors = append(found.Errors, &yaml.LoadError{Mark: yaml.Mark{Line: n.Line}, Message: message})
	}
	var visit func(n *yaml.Node)
	visit = func(n *yaml.Node) {
		if hasTag(lines, n) {
			refuse(n, "write a value that begins with ! in quotes")
		}
		for i, child := range n.Content {
			if isKey := n.Kind == yaml.MappingNode && i%2 == 0; isKey && IsYAMLNull(child) {
				refuse(child, "a value has no field name")
			}
			visit(child)
		}
	}
	for _, root := range roots {
		visit(root)
	}
	if len(found.Errors) == 0 {
		return nil
	}
	return &found
}

// hasTag reports whether YAML has taken the start of a value for a type. The filter "! has(x)" would
// then become its opposite. The library does not record that tag, so it is looked up in the text.
func hasTag(lines []string, n *yaml.Node) bool {
	if n.Style&yaml.TaggedStyle != 0 {
		return true
	}
	if n.Kind != yaml.ScalarNode || n.Line > len(lines) || !strings.Contains(lines[n.Line-1], "!") {
		return false
	}
	column := 0
	line := lines[n.Line-1]
	for offset := range line {
		column++
		if column == n.Column {
			afterAnchor := strings.TrimPrefix(line[offset:], "&"+n.Anchor)
			return strings.HasPrefix(strings.TrimSpace(afterAnchor), "!")
		}
	}
	return false
}

// IsYAMLExtension reports whether a top-level key only holds anchors, as in Compose files.
func IsYAMLExtension(key string) bool { return strings.HasPrefix(key, "x-") }

// YAMLMistake is an error in a file.
type YAMLMistake struct {
	Line int // 0: unknown
	Text string
}

// YAMLMistakes returns the mistakes in an error of the YAML library, with their likely cause if that is hard to see.
func YAMLMistakes(text string, err error) (list []YAMLMistake) {
	if several, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		for _, e := range several.Errors {
			list = append(list, locate(e))
		}
	} else if e, ok := errors.AsType[*yaml.LoadError](err); ok {
		list = []YAMLMistake{locate(e)}
	} else {
		list = []YAMLMistake{{Text: err.Error()}}
	}
	for i := range list {
		list[i].Text += hint(text, list[i].Text)
	}
	return list
}

func locate(e *yaml.LoadError) YAMLMistake {
	m := YAMLMistake{Line: e.Mark.Line, Text: e.Message}
	began := e.ContextMark.Line
	switch {
	case began == 0 || began == m.Line:
	case strings.Contains(e.ContextMsg, "simple key"), strings.Contains(e.ContextMsg, "quoted scalar"):
		m.Line = began // the library notices a missing colon or quote only later
	case strings.Contains(e.ContextMsg, "flow"):
		m.Text += fmt.Sprintf(" for the bracket on line %d", began)
	}
	return m
}

var (
	bareStar         = regexp.MustCompile(`(?m)^[^#]*: +\*\s*(?:[,}#].*)?$`)
	aboutIndentation = regexp.MustCompile(`expected (key|'-' indicator)|mapping values are not allowed`)
)

func hint(text, message string) string {
	switch {
	case strings.Contains(text, "\n\t") || strings.Contains(text, "\u00a0"):
		return " (the file contains tabs or no-break spaces; YAML requires plain spaces)"
	case bareStar.MatchString(text):
		return " (write * in quotes)"
	case aboutIndentation.MatchString(message):
		return " (check the indentation of this line and the one before)"
	}
	return ""
}

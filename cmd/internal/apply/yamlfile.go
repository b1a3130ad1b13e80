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

// YAMLDocuments returns the root of each document that is not empty. Mistakes explains its error.
func YAMLDocuments(text string) (roots []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(strings.NewReader(version12.ReplaceAllString(text, "${1}1${2}")))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			return nil, err
		}
		if root := document.Content[0]; root.ShortTag() != "!!null" {
			roots = append(roots, root)
		}
	}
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

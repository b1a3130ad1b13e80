package house

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxLineWidth is in characters. A tab counts as one.
const maxLineWidth = 120

// wideLines reports the lines that exceed maxLineWidth, except in generated files.
func wideLines(t *Tree) []Breach {
	var breaches []Breach
	for _, f := range t.Files {
		if f.Generated {
			continue
		}
		for i, line := range strings.Split(string(f.Source), "\n") {
			if width := utf8.RuneCountInString(line); width > maxLineWidth {
				breaches = append(breaches, Breach{
					Where: fmt.Sprintf("%s:%d", f.Path, i+1),
					What:  fmt.Sprintf("has %d characters; the limit is %d", width, maxLineWidth),
				})
			}
		}
	}
	return breaches
}

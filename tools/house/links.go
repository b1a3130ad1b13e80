package house

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

var (
	// link finds the targets of Markdown links; blocks of code have none.
	link  = regexp.MustCompile(`\]\(([^)\s#]+)[^)]*\)`)
	block = regexp.MustCompile("(?s)```.*?```")
)

// Links checks that what the texts at the root and in docs link to in the tree is there.
func Links(tree fs.FS) (found []Breach, err error) {
	var texts []string
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		list, err := fs.Glob(tree, pattern)
		if err != nil {
			return nil, err
		}
		texts = append(texts, list...)
	}
	for _, name := range texts {
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return nil, err
		}
		for _, m := range link.FindAllSubmatch(block.ReplaceAll(text, nil), -1) {
			to := string(m[1])
			if strings.Contains(to, "://") {
				continue
			}
			if _, err := fs.Stat(tree, path.Join(path.Dir(name), to)); err != nil {
				found = append(found, Breach{name, fmt.Sprintf("links to %s, which is not there: add it, or mend the link", to)})
			}
		}
	}
	return found, nil
}

package house

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

var (
	// link finds the file and the anchor of a Markdown link, either of which can be empty; blocks of code have none.
	link    = regexp.MustCompile(`\]\(([^)\s#]*)(?:#([^)\s]*))?[^)]*\)`)
	block   = regexp.MustCompile("(?s)```.*?```")
	heading = regexp.MustCompile(`(?m)^#{1,6} +(.+)$`)
	// notInAnchor matches the characters that GitHub drops when it makes an anchor from a heading.
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// Links checks that what the texts at the root and in docs link to in the tree is there: the file, and
// the heading if the link has an anchor in a Markdown file.
func Links(tree fs.FS) (found []Breach, err error) {
	var texts []string
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "scenarios/*.md", "tools/*/*.md"} {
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
			to, anchor := string(m[1]), string(m[2])
			if strings.Contains(to, "://") {
				continue
			}
			target := name
			if to != "" {
				target = path.Join(path.Dir(name), to)
			}
			if _, err := fs.Stat(tree, target); err != nil {
				found = append(found, Breach{name, fmt.Sprintf("links to %s, which is not there: add it, or mend the link", to)})
				continue
			}
			if anchor == "" || path.Ext(target) != ".md" {
				continue
			}
			page, err := fs.ReadFile(tree, target)
			if err != nil {
				return nil, err
			}
			if !anchors(page)[anchor] {
				found = append(found, Breach{name, fmt.Sprintf("links to %s#%s, but no heading has that anchor", to, anchor)})
			}
		}
	}
	return found, nil
}

// anchors returns the anchors that GitHub gives to the headings of a page. A repeated one gets the suffix -1, then -2.
func anchors(page []byte) map[string]bool {
	all := map[string]bool{}
	for _, m := range heading.FindAllSubmatch(block.ReplaceAll(page, nil), -1) {
		title := strings.ToLower(strings.TrimSpace(string(m[1])))
		base := strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")
		anchor := base
		for n := 1; all[anchor]; n++ {
			anchor = fmt.Sprintf("%s-%d", base, n)
		}
		all[anchor] = true
	}
	return all
}

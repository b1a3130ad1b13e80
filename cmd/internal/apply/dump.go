package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/auth"
)

// Dump returns what the caller can see of the cluster as one file, without the settings that have their defaults.
// The notes say what the file lacks.
func Dump(ctx context.Context, cl *client.Client, asJSON bool) (text []byte, notes []string, err error) {
	s, err := readState(ctx, cl)
	if err != nil {
		return nil, nil, err
	}
	if notes, err = s.checkView(); err != nil {
		return nil, nil, err
	}
	for _, list := range s.describeForeign(func(string) bool { return true }) {
		notes = append(notes, list+" are left out, because apply could not create them again")
	}
	for _, ref := range sortedKeys(s.subscriptions) {
		sub := s.subscriptions[ref]
		if sub.creator != "" {
			delete(s.subscriptions, ref)
			continue
		}
		notes = append(notes, s.referToFiles(&sub)...)
		s.subscriptions[ref] = sub
	}
	root := &yaml.Node{Kind: yaml.MappingNode}
	addSection(root, &topics, sortedValues(s.topics))
	addSection(root, &subscriptions, sortedValues(s.subscriptions))
	if s.may(auth.Admin, "") {
		addSection(root, &grants, grantsOf(s.rules))
		// An unlimited value is written out where the default quota has a limit, because apply requires that.
		addSection(root, &quotas, sortedValues(s.quotas), s.quotas[auth.DefaultQuota])
	} else {
		notes = append(notes, "rules and quotas are left out, because they need the admin permission")
	}
	if s.labeledTopics > 0 {
		notes = append(notes, fmt.Sprintf("labels are left out, because only the Pub/Sub API can change them (topics: %d)",
			s.labeledTopics))
	}
	for _, ref := range sortedKeys(s.orphans) {
		notes = append(notes, fmt.Sprintf("subscription %s is left out, because its topic was deleted", ref))
	}
	text, err = encode(root, asJSON)
	return text, notes, err
}

// checkView says that the caller sees only a part of the cluster. To see nothing is an error, because the dump would
// look like that of an empty cluster.
func (c *caller) checkView() (notes []string, err error) {
	if c.groupsOmitted {
		notes = append(notes, groupsOmittedText)
	}
	if c.seesNothing() {
		denial := fmt.Sprintf("principal %q has no permission on any topic", c.principal)
		return nil, errors.New(strings.Join(append([]string{denial}, notes...), "\n  "))
	}
	if !c.permissions.ShowSubscription("*") {
		notes = append(notes, fmt.Sprintf("topics and subscriptions that principal %q cannot see are left out", c.principal))
	}
	return notes, nil
}

func encode(root *yaml.Node, asJSON bool) ([]byte, error) {
	if asJSON {
		var out bytes.Buffer
		var value any
		if err := root.Decode(&value); err != nil {
			return nil, err
		}
		err := cli.WriteJSON(&out, value)
		return out.Bytes(), err
	}
	const noFolding = -1
	return yaml.Dump(root, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(noFolding))
}

// referToFiles replaces a subscription's credentials, and a URL that is known only in part, by file names.
func (s *state) referToFiles(sub *subscription) (notes []string) {
	if sub.Push.URL == "" {
		return nil
	}
	base := path.Join("secrets", sub.ref)
	if sub.signed {
		sub.secretFile = base + ".secret"
		notes = append(notes, fmt.Sprintf("save the push secret of %s in %s", sub.ref, sub.secretFile))
	}
	isPartial := sub.Push.Restored || !s.may(auth.Manage, sub.ref)
	if url := string(sub.Push.URL); isPartial || redactURL(url) != url {
		sub.Push.URL = ""
		sub.urlFile = base + ".url"
		notes = append(notes, fmt.Sprintf("save the push URL of %s in %s", sub.ref, sub.urlFile))
	}
	return notes
}

func sortedValues[R any](m map[string]R) (values []R) {
	for _, key := range sortedKeys(m) {
		values = append(values, m[key])
	}
	return values
}

// addSection omits a field whose value is that of the kind's defaults and of each further default.
func addSection[R any](root *yaml.Node, k *kind[R], resources []R, defaults ...R) {
	defaults = append(defaults, k.defaults)
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for i := range resources {
		item := &yaml.Node{Kind: yaml.MappingNode}
		for _, f := range k.fields {
			text := f.value.get(&resources[i])
			if slices.ContainsFunc(defaults, func(d R) bool { return f.value.get(&d) != text }) {
				item.Content = append(item.Content, plainNode(f.name), f.value.node(text))
			}
		}
		list.Content = append(list.Content, item)
	}
	root.Content = append(root.Content, plainNode(k.section), list)
}

func plainNode(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

func (s syntax) node(text string) *yaml.Node {
	n := plainNode(text)
	switch {
	case s.isList:
		n = &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, item := range splitList(text) {
			n.Content = append(n.Content, plainNode(item))
		}
	case s.isText:
		n.Tag = "!!str"
		// Only this style keeps every character, and it shows the invisible ones.
		if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
			n.Style = yaml.DoubleQuotedStyle
		}
	}
	return n
}

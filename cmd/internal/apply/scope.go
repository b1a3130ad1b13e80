package apply

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// Options select what a plan deletes. The zero value only ends the rules and pushes that have left the files.
type Options struct {
	// Name identifies the files, in place of their paths.
	Name string
	// KeepUndeclared keeps the grants that the files lack and that may be those of other files, instead of failing.
	KeepUndeclared bool

	Prune Scope
	// PruneExcept has patterns for the topics, subscriptions and resources of rules that Prune leaves alone. A * stands
	// for any part of one name, and a topic includes its subscriptions.
	PruneExcept []string
	// RevokeUndeclared revokes the rules that no file declares, of each principal that the files name.
	RevokeUndeclared bool
}

var exceptionForm = regexp.MustCompile(`^[\w.:*-]+(/[\w.*-]+)?$`)

// Validate returns an error in the terms of the flags.
func (o Options) Validate() error {
	if err := model.ValidateName("--name", o.Name); o.Name != "" && err != nil {
		return errors.New(err.Message)
	}
	if err := o.Prune.validate(); err != nil {
		return fmt.Errorf("--prune: %w", err)
	}
	if len(o.PruneExcept) > 0 && len(o.Prune) == 0 {
		return errors.New("--prune-except needs --prune")
	}
	for _, pattern := range o.PruneExcept {
		if !exceptionForm.MatchString(pattern) {
			return fmt.Errorf("--prune-except: %q is not TOPIC or TOPIC/NAME, such as '*/team-b.*'; "+
				"repeat the flag for several patterns", pattern)
		}
	}
	return nil
}

func (o Options) prunes(name string) bool { return o.Prune.covers(name) && !o.excepts(name) }

func (o Options) excepts(name string) bool {
	topic, _, _ := strings.Cut(name, "/")
	return slices.ContainsFunc(o.PruneExcept, func(pattern string) bool {
		// Validate admits no pattern that could cause an error.
		matchesName, _ := path.Match(pattern, name)
		matchesTopic, _ := path.Match(pattern, topic)
		return matchesName || matchesTopic
	})
}

// Scope lists the prefixes within which resources that no file declares are deleted. Each ends with *.
type Scope []string

// validate requires the *, so that nobody takes the prefix team-a for one name, or overlooks team-ab.
func (s Scope) validate() error {
	for _, pattern := range s {
		prefix, ok := strings.CutSuffix(pattern, "*")
		if !ok || strings.Contains(prefix, "*") {
			return fmt.Errorf("%q is not a prefix with a final *; write 'team-a.*' in quotes, or '*' for everything", pattern)
		}
	}
	return nil
}

// covers reports whether a topic, a subscription or a rule's resource is in the scope. Only "*" covers the empty
// name, which stands for the whole cluster.
func (s Scope) covers(name string) bool {
	return slices.ContainsFunc(s, func(pattern string) bool {
		// A prefix for topics, such as g*, does not include resources such as group:NAME. Topics have no colon.
		isSameKind := strings.Contains(name, ":") == strings.Contains(pattern, ":")
		return pattern == "*" || (isSameKind && strings.HasPrefix(name, strings.TrimSuffix(pattern, "*")))
	})
}

package apply

import (
	"fmt"
	"slices"
	"strings"
)

// Scope lists the prefixes within which resources that no file declares are deleted. Each ends with *.
type Scope []string

// Validate requires the *, so that nobody takes the prefix team-a for one name, or overlooks team-ab.
func (s Scope) Validate() error {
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

package pubsub

import (
	"regexp"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// collection is the kind of a resource, as written in its name.
type collection string

const (
	topics        collection = "topics"
	subscriptions collection = "subscriptions"
	snapshots     collection = "snapshots"
)

const (
	minIDLength      = 3
	maxIDLength      = 255
	maxProjectLength = 100
)

var (
	projectPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]*$`)
	idPattern      = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._~+%-]*$`)
)

// resourceName is projects/PROJECT/COLLECTION/ID.
type resourceName struct {
	project    string
	collection collection
	id         string
}

func (n resourceName) String() string {
	return "projects/" + n.project + "/" + string(n.collection) + "/" + n.id
}

// parseProject returns PROJECT from projects/PROJECT. Errors name the given field.
func parseProject(field, name string) (string, error) {
	project, ok := strings.CutPrefix(name, "projects/")
	if !ok || len(project) > maxProjectLength || !projectPattern.MatchString(project) {
		return "", model.Invalid(field, "%.400q is not projects/PROJECT with at most %d letters, digits or . _ : -",
			name, maxProjectLength)
	}
	return project, nil
}

// parseName validates a resource name by Google's rules. Errors name the given field.
func parseName(field, name string, c collection) (resourceName, error) {
	parts := strings.SplitN(name, "/", 4)
	if len(parts) != 4 || parts[2] != string(c) {
		return resourceName{}, model.Invalid(field, "%.400q does not have the form projects/PROJECT/%s/ID", name, c)
	}
	project, err := parseProject(field, parts[0]+"/"+parts[1])
	if err != nil {
		return resourceName{}, err
	}
	id := parts[3]
	if len(id) < minIDLength || len(id) > maxIDLength || !idPattern.MatchString(id) || strings.HasPrefix(id, "goog") {
		return resourceName{}, model.Invalid(field, "the ID %.400q must have %d to %d letters, digits or - _ . ~ + %%, "+
			`start with a letter and not start with "goog"`, id, minIDLength, maxIDLength)
	}
	return resourceName{project: project, collection: c, id: id}, nil
}

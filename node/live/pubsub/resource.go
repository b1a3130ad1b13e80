package pubsub

import "github.com/tapedeck/tapedeck/core/model"

// collection is the kind of a resource, as written in its name.
type collection string

const (
	topics        collection = "topics"
	subscriptions collection = "subscriptions"
	snapshots     collection = "snapshots"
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
	project, err := model.ParsePubSubProject(field, name)
	if err != nil {
		return "", err
	}
	return project, nil
}

// parseName validates a resource name by Google's rules. Errors name the given field.
func parseName(field, name string, c collection) (resourceName, error) {
	project, id, err := model.ParsePubSubName(field, name, string(c))
	if err != nil {
		return resourceName{}, err
	}
	return resourceName{project: project, collection: c, id: id}, nil
}

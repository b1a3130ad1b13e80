package model

import "strings"

// Google's rules for the names of Pub/Sub resources. The metadata group applies them to PubSubName from cluster
// version 7 on, so they cannot change without another version.

const (
	minPubSubID, maxPubSubID = 3, 255
	maxPubSubProject         = 100

	asciiLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	asciiDigits  = "0123456789"
)

// NoName removes a PubSubName, a DeclaredGroup or a PushContentType in an update. It is valid as none of them.
const NoName = "\x00"

// consistsOf reports whether a text starts with one of first, and has only those and others.
func consistsOf(text, first, others string) bool {
	return text != "" && strings.Contains(first, text[:1]) && strings.Trim(text, first+others) == ""
}

// ParsePubSubProject returns PROJECT from projects/PROJECT. Errors name the given field.
func ParsePubSubProject(field, name string) (string, *Error) {
	project, ok := strings.CutPrefix(name, "projects/")
	if !ok || len(project) > maxPubSubProject || !consistsOf(project, asciiLetters+asciiDigits, "._:-") {
		return "", Invalid(field, "%.400q is not projects/PROJECT with at most %d letters, digits or . _ : -",
			name, maxPubSubProject)
	}
	return project, nil
}

// ParsePubSubName returns the parts of projects/PROJECT/COLLECTION/ID. Errors name the given field.
func ParsePubSubName(field, name, collection string) (project, id string, err *Error) {
	parts := strings.SplitN(name, "/", 4)
	if len(parts) != 4 || parts[2] != collection {
		return "", "", Invalid(field, "%.400q does not have the form projects/PROJECT/%s/ID", name, collection)
	}
	project, err = ParsePubSubProject(field, parts[0]+"/"+parts[1])
	if err != nil {
		return "", "", err
	}
	id = parts[3]
	hasLength := minPubSubID <= len(id) && len(id) <= maxPubSubID
	if !hasLength || !consistsOf(id, asciiLetters, asciiDigits+"._~+%-") || strings.HasPrefix(id, "goog") {
		return "", "", Invalid(field, "the ID %.400q must have %d to %d letters, digits or - _ . ~ + %%, "+
			`start with a letter and not start with "goog"`, id, minPubSubID, maxPubSubID)
	}
	return project, id, nil
}

// IsFromPubSub reports whether a Pub/Sub client has created the subscription. Its alias then never changes.
func (s *Subscription) IsFromPubSub() bool { return s.Alias != "" && s.Settings.PubSubName == "" }

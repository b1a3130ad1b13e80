package model

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of labels and aliases.
const (
	MaxLabels          = 80 // of one topic or subscription
	maxLabelKeyBytes   = 128
	MaxLabelValueBytes = 1024
	MaxAliasBytes      = 1024
)

// PushSourceLabel names the files of tapedeck apply that declare a subscription's push.
const PushSourceLabel = "apply.push-source"

// PubSubTopicLabel holds the name under which a Pub/Sub client has created a topic.
const PubSubTopicLabel = "pubsub.topic"

// Label is a key and a value that the broker stores with a topic or subscription.
type Label struct{ Key, Value string }

// Labels is a list of labels. Stored lists are sorted by key.
type Labels []Label

// LabelsOf returns the entries of a map, sorted by key.
func LabelsOf(m map[string]string) (labels Labels) {
	for key, value := range m { // order: sorted below
		labels = append(labels, Label{key, value})
	}
	return labels.sort()
}

func (ls Labels) sort() Labels {
	slices.SortFunc(ls, func(a, b Label) int { return strings.Compare(a.Key, b.Key) })
	return ls
}

// Map returns the labels as a new map.
func (ls Labels) Map() map[string]string {
	m := make(map[string]string, len(ls))
	for _, l := range ls {
		m[l.Key] = l.Value
	}
	return m
}

// Get returns the value of a key, or "" if the key is missing.
func (ls Labels) Get(key string) string {
	for _, l := range ls {
		if l.Key == key {
			return l.Value
		}
	}
	return ""
}

// Patch returns a sorted copy in which the keys of remove are deleted and then the labels of set are stored.
func (ls Labels) Patch(set Labels, remove []string) Labels {
	m := ls.Map()
	for _, key := range remove {
		delete(m, key)
	}
	for _, l := range set {
		m[l.Key] = l.Value
	}
	return LabelsOf(m)
}

// Validate checks the limits. A key has no equals sign, so that key=value is unambiguous.
func (ls Labels) Validate(field string) *Error {
	if len(ls) > MaxLabels {
		return Invalid(field, "has %d labels; at most %d are allowed", len(ls), MaxLabels)
	}
	for _, l := range ls {
		if l.Key == "" || len(l.Key) > maxLabelKeyBytes || !utf8.ValidString(l.Key) ||
			strings.ContainsFunc(l.Key, func(r rune) bool { return r == '=' || r == ' ' || unicode.IsControl(r) }) {
			return Invalid(field, "key %.140q must be 1 to %d bytes of text without spaces or =", l.Key, maxLabelKeyBytes)
		}
		if len(l.Value) > MaxLabelValueBytes || !utf8.ValidString(l.Value) {
			return Invalid(field, "the value of %q must be text of at most %d bytes", l.Key, MaxLabelValueBytes)
		}
	}
	return nil
}

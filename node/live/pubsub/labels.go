package pubsub

import (
	"maps"
	"regexp"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Native labels for the values that responses repeat but native settings do not preserve. Google's
// label keys have no dots, so Pub/Sub clients can neither see nor set these.
const (
	topicLabel       = model.PubSubTopicLabel
	retentionLabel   = "pubsub.explicit-retention"
	deadLetterLabel  = "pubsub.dead-letter-topic"
	filterLabel      = "pubsub.filter"
	retainAckedLabel = "pubsub.retain-acked"
	backoffLabel     = "pubsub.backoff"
	expireTimeLabel  = "pubsub.expire-time"
)

const (
	maxLabels     = 64
	maxLabelRunes = 63
)

// The patterns do not limit the length: a counted repeat of Unicode classes compiles to megabytes.
var (
	labelKeyPattern   = regexp.MustCompile(`^[\p{Ll}\p{Lo}][\p{Ll}\p{Lo}\p{N}_-]*$`)
	labelValuePattern = regexp.MustCompile(`^[\p{Ll}\p{Lo}\p{N}_-]*$`)
)

func invalidLabel(key, value string) bool {
	return !labelKeyPattern.MatchString(key) || !labelValuePattern.MatchString(value) ||
		max(utf8.RuneCountInString(key), utf8.RuneCountInString(value)) > maxLabelRunes
}

// visibleLabels returns the labels that follow Google's rules.
func visibleLabels(labels model.Labels) map[string]string {
	visible := labels.Map()
	maps.DeleteFunc(visible, invalidLabel)
	return visible
}

// labelPatch builds the options that change a definition's labels.
type labelPatch struct {
	call.Options
	old model.Labels
}

// replace replaces the visible labels and keeps the others.
func (p *labelPatch) replace(labels map[string]string) error {
	if len(labels) > maxLabels {
		return model.Invalid("labels", "has %d entries; at most %d are allowed", len(labels), maxLabels)
	}
	for _, l := range model.LabelsOf(labels) {
		if invalidLabel(l.Key, l.Value) {
			return model.Invalid("labels", "%.70q=%.70q is invalid; keys and values have at most 63 lowercase letters, "+
				"digits, _ or -, and keys start with a letter", l.Key, l.Value)
		}
		p.Labels = append(p.Labels, l)
	}
	for key := range visibleLabels(p.old) {
		p.RemoveLabels = append(p.RemoveLabels, key)
	}
	return nil
}

// set stores one of the adapter's labels, or removes it if value is empty.
func (p *labelPatch) set(key, value string) {
	if value != "" {
		p.Labels = append(p.Labels, model.Label{Key: key, Value: value})
	} else if p.old.Get(key) != "" {
		p.RemoveLabels = append(p.RemoveLabels, key)
	}
}

func (p *labelPatch) setFlag(key string, on bool) {
	if on {
		p.set(key, "true")
	} else {
		p.set(key, "")
	}
}

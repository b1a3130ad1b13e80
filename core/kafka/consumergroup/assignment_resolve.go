package consumergroup

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The code in assignment*.go decides which member of a Kafka group gets which partition, for the protocols in which the
// coordinator does that. It knows nothing of sessions, requests or raft.
//
//  1. A Resolver turns the members' subscriptions into topics of the catalog.
//  2. An Assignor computes each member's target from those and from the previous targets.
//  3. Member.Reconcile moves one member toward its target, in step with its heartbeats.
//
// Only a leader runs the first two steps, and it replicates the result, so they may change between releases.
// Reconcile runs in Apply: its behavior is frozen with its cluster version.
//
// # Invariants
//
//   - Each partition of a subscribed topic is in the target of exactly one subscriber.
//   - Reconcile gives a member no partition that another one holds.
//   - A member holds a partition until it has reported that it does not own it.

// maxPatternSize bounds a regular expression with its repetitions written out, and so the cost of matching a name.
const maxPatternSize = 4096

const maxUnicodeClasses = 16

// topicSubscription is what a member asks to read.
type topicSubscription struct {
	Topics  []string    // sorted
	Pattern string      // a regular expression that matches whole names; empty: none
	Viewer  auth.Viewer // limits what Pattern matches
}

// Equal reports whether two subscriptions are the same.
func (s topicSubscription) Equal(other topicSubscription) bool {
	return s.Pattern == other.Pattern && s.Viewer == other.Viewer && slices.Equal(s.Topics, other.Topics)
}

// Code implements wire.Coder.
func (s *topicSubscription) Code(c *wire.Codec) {
	wire.Slice(c, &s.Topics, wire.String[string])
	wire.String(c, &s.Pattern)
	s.Viewer.Code(c)
}

// checkPattern returns why a regular expression cannot be used, or nil.
func checkPattern(pattern string) error {
	_, err := measurePattern(pattern)
	return err
}

func measurePattern(pattern string) (size int, err error) {
	if len(pattern) > maxPatternSize {
		return 0, fmt.Errorf("it has more than %d bytes", maxPatternSize)
	}
	// The parser takes up to milliseconds for each large class, and topic names have only ASCII characters.
	hasUnicode := strings.Contains(pattern, `\x{`) || strings.ContainsFunc(pattern, func(r rune) bool { return r > '~' })
	if hasUnicode || strings.Count(strings.ToLower(pattern), `\p`) > maxUnicodeClasses {
		return 0, fmt.Errorf("it must be ASCII, with at most %d Unicode classes", maxUnicodeClasses)
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return 0, err
	}
	size = sizeOf(tree)
	if size > maxPatternSize {
		return 0, fmt.Errorf("it has more than %d elements with its repetitions written out", maxPatternSize)
	}
	return size, nil
}

func sizeOf(tree *syntax.Regexp) int {
	size := 1
	if tree.Op == syntax.OpLiteral {
		size = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		size += sizeOf(sub)
	}
	return size * max(1, tree.Min, tree.Max) // the parser limits the product of nested repetitions to 1,000
}

// patternResolver finds the topics of one group's subscriptions. It matches each regular expression with each topic
// only once. The zero value is ready.
type patternResolver struct{ patterns map[string]*matches }

// matches has the topics that a regular expression matches, among those with an ID up to checked.
type matches struct {
	checked model.TopicID
	topics  []model.TopicID
}

// Resolve returns the topics of each subscription, by ID. Equal subscriptions share their list.
//
// It subtracts its work from budget. If that runs out, it returns false and must be called again.
func (r *patternResolver) Resolve(catalog call.Catalog, subscriptions []topicSubscription, budget *int,
) (topics [][]*model.Topic, complete bool) {
	if !r.matchPatterns(catalog, subscriptions, budget) {
		return nil, false
	}
	resolved := map[string][]*model.Topic{}
	for i := range subscriptions {
		key := string(wire.Encode(&subscriptions[i]))
		if _, known := resolved[key]; !known {
			resolved[key] = r.topicsOf(catalog, subscriptions[i])
		}
		topics = append(topics, resolved[key])
		*budget -= 1 + len(resolved[key])
	}
	return topics, true
}

// matchPatterns also forgets the regular expressions that are no longer used.
func (r *patternResolver) matchPatterns(catalog call.Catalog, subscriptions []topicSubscription,
	budget *int) (complete bool) {
	previous := r.patterns
	r.patterns = map[string]*matches{}
	complete = true
	for _, s := range subscriptions {
		if s.Pattern == "" || r.patterns[s.Pattern] != nil {
			continue
		}
		m := cmp.Or(previous[s.Pattern], &matches{})
		r.patterns[s.Pattern] = m
		complete = complete && m.update(catalog, s.Pattern, budget)
	}
	return complete
}

func (m *matches) update(catalog call.Catalog, pattern string, budget *int) (complete bool) {
	m.topics = slices.DeleteFunc(m.topics, func(id model.TopicID) bool {
		_, exists := catalog.TopicByID(id)
		return !exists
	})
	var unchecked []*model.Topic
	for _, t := range catalog.Topics() {
		*budget--
		if t.ID > m.checked {
			unchecked = append(unchecked, t)
		}
	}
	if len(unchecked) == 0 {
		return true
	}
	slices.SortFunc(unchecked, compareTopics)
	size, _ := measurePattern(pattern)
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return true // a release with another parser has accepted it; it matches nothing
	}
	compiled.Longest()
	for i, t := range unchecked {
		if i > 0 && *budget <= 0 { // every call makes progress
			return false
		}
		*budget -= size * len(t.Name)
		m.checked = t.ID
		if found := compiled.FindStringIndex(t.Name); found != nil && found[1]-found[0] == len(t.Name) {
			m.topics = append(m.topics, t.ID)
		}
	}
	return true
}

func (r *patternResolver) topicsOf(catalog call.Catalog, s topicSubscription) (topics []*model.Topic) {
	for _, name := range s.Topics {
		if t, exists := catalog.Topic(name); exists {
			topics = append(topics, t)
		}
	}
	if s.Pattern != "" {
		rules := call.PolicyOf(catalog).RulesOfViewer(s.Viewer)
		for _, id := range r.patterns[s.Pattern].topics {
			if t, exists := catalog.TopicByID(id); exists && rules.ShowTopic(t.Name) {
				topics = append(topics, t)
			}
		}
	}
	topics = slices.DeleteFunc(topics, func(t *model.Topic) bool { return t.Detached || t.IsHidden() })
	slices.SortFunc(topics, compareTopics)
	return slices.CompactFunc(topics, func(a, b *model.Topic) bool { return a.ID == b.ID })
}

func compareTopics(a, b *model.Topic) int { return cmp.Compare(a.ID, b.ID) }

// fingerprint returns a number that changes if a member's topics or their partition counts do.
func fingerprint(topics [][]*model.Topic) uint64 {
	digest := xxhash.New()
	var encoded []byte
	for _, list := range topics {
		encoded = binary.AppendUvarint(encoded[:0], uint64(len(list)))
		for _, t := range list {
			encoded = binary.AppendUvarint(encoded, uint64(t.ID))
			encoded = binary.AppendUvarint(encoded, uint64(len(t.Partitions)))
		}
		_, err := digest.Write(encoded)
		assert.NoError(err, "a hash takes all bytes")
	}
	return digest.Sum64()
}

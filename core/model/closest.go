package model

import (
	"iter"
	"math"
	"slices"
	"strings"
)

const (
	// shortName is the length from which on a slip can be told from another name.
	shortName = 3
	// maxHintWork bounds the characters and the cells of edit distances that one search of the catalog looks at.
	// The search runs on the event loop, and a client can start one for each name that it sends.
	maxHintWork = 1 << 17
)

// Closest returns the name nearest to the given one by edit distance, or "" if
// none is near enough to be what was meant: about one edit in three characters.
// Among equally near names the first counts.
func Closest(name string, names []string) string {
	return closest(name, slices.Values(names), math.MaxInt)
}

// closest is Closest among the names that it reaches within an amount of work.
func closest(name string, names iter.Seq[string], work int) string {
	best, limit := "", (len(name)+1)/3
	if len(name) < shortName {
		return "" // one edit makes any name of another
	}
	var rows editRows
	for n := range names {
		work--
		if n == name || max(len(n)-len(name), len(name)-len(n)) > limit {
			continue
		}
		work -= len(n)
		a, b := trimCommon(name, n)
		if missingCharacters(a, b) <= limit {
			work -= len(a) * len(b)
			if d := rows.distance(a, b, limit); d <= limit {
				best, limit = n, d-1
			}
		}
		if work <= 0 || limit == 0 {
			break
		}
	}
	return best
}

// trimCommon removes the common prefix and suffix, which do not affect the edit distance.
func trimCommon(a, b string) (string, string) {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return a, b
}

// missingCharacters is a lower bound of the edit distance: the characters of a that b lacks in any order.
func missingCharacters(a, b string) (missing int) {
	var counts [64]int32
	for i := range len(b) {
		counts[b[i]%64]++
	}
	for i := range len(a) {
		counts[a[i]%64]--
		if counts[a[i]%64] < 0 {
			missing++
		}
	}
	return missing
}

// editRows is the memory of an edit distance, which the next one reuses.
type editRows []int

// distance counts insertions, removals and replacements of bytes, and swaps of
// neighbours; it gives up with limit+1 as soon as the distance is known to be above
// limit.
func (rows *editRows) distance(a, b string, limit int) int {
	if d := len(a) - len(b); d > limit || -d > limit {
		return limit + 1
	}
	// row[j] is the distance of a[:i] and b[:j]; above and above2 are those of i-1 and i-2.
	n := len(b) + 1
	*rows = slices.Grow((*rows)[:0], 3*n)[:3*n]
	above2, above, row := (*rows)[:n], (*rows)[n:2*n], (*rows)[2*n:]
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		above2, above, row = above, row, above2
		row[0] = i
		least := i
		for j := 1; j <= len(b); j++ {
			d := above[j-1]
			if a[i-1] != b[j-1] {
				d = 1 + min(above[j-1], above[j], row[j-1])
			}
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d = min(d, above2[j-2]+1)
			}
			row[j] = d
			least = min(least, d)
		}
		if least > limit+1 { // a swap may come back to the row above
			return limit + 1
		}
	}
	return min(row[len(b)], limit+1)
}

// TopicNotFound is the NOT_FOUND of a topic; it names the closest one there is.
func TopicNotFound(c Catalog, name string) *Error {
	names := func(yield func(string) bool) {
		for _, t := range c.Topics() {
			if !t.IsHidden() && !yield(t.Name) {
				return
			}
		}
	}
	return notFound("topic", name, closest(name, names, maxHintWork))
}

// SubscriptionNotFound is the NOT_FOUND of a subscription; it names the closest
// name of the same topic, else the same name of the closest topic.
func SubscriptionNotFound(c Catalog, ref string) *Error {
	topic, name, _ := strings.Cut(ref, "/")
	if _, ok := c.Topic(topic); !ok {
		err := TopicNotFound(c, topic)
		err.Message = "subscription " + ref + ": " + err.Message
		return err
	}
	// The names alone are compared: what the references share would hide how far
	// apart they are.
	same := func(yield func(string) bool) {
		for _, s := range c.Subscriptions() {
			if s.TopicName == topic && !yield(s.Name) {
				return
			}
		}
	}
	if near := closest(name, same, maxHintWork); near != "" {
		return notFound("subscription", ref, topic+"/"+near)
	}
	others := func(yield func(string) bool) {
		for _, s := range c.Subscriptions() {
			if s.Name == name && s.TopicName != topic && !yield(s.Ref()) {
				return
			}
		}
	}
	return notFound("subscription", ref, closest(ref, others, maxHintWork))
}

func notFound(what, name, near string) *Error {
	if near != "" {
		return Errorf(NotFound, "%s %q does not exist; did you mean %q?", what, name, near)
	}
	return Errorf(NotFound, "%s %q does not exist", what, name)
}

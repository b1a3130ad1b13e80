package errtext

import "regexp"

var forceAdvice = regexp.MustCompile(`, or pass force( to delete them along with it|, which [^;]*)?`)

// WithoutForceAdvice removes the broker's advice to force a deletion, for a caller that has no such option.
func WithoutForceAdvice(message string) string { return forceAdvice.ReplaceAllString(message, "") }

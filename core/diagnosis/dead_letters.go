package diagnosis

import (
	"fmt"
	"strings"
)

// DeadLetters are a subscription's waiting dead letters. Only their topic knows them, so they amend a diagnosis.
type DeadLetters struct {
	Topic   string
	Waiting uint64
	AtMost  bool
}

// Amend adds the dead letters to a summary and its advice.
func (l DeadLetters) Amend(summary, advice string) (amendedSummary, amendedAdvice string) {
	if l.Waiting == 0 {
		return summary, advice
	}
	summary += fmt.Sprintf(" Dead letters wait in %s: %s.", l.Topic, formatBound(l.Waiting, l.AtMost))
	advice += fmt.Sprintf(" List the dead letters with `tapedeck dlq list %s`, and redrive or dismiss them.", l.Topic)
	return summary, strings.TrimSpace(advice)
}

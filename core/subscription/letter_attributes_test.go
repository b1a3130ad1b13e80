package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
)

func TestPublishersCannotSetADeadLettersAttributes(t *testing.T) {
	c := newCemetery(t, 1)
	for _, name := range []string{"CloudPubSubDeadLetterSourceSubscriptionProject", AttributeDecodeError,
		"tapedeck.dead-letter.invented", AttributeAlias, AttributeTopic} {
		c.extra = append(c.extra, batch.Attribute{Name: name, Value: "forged"})
	}
	c.acked("a", c.pull("a", 0, 10).Generation, 0, 1, 1)
	c.exhaust(1, 1)
	c.serve()
	c.wantLetters(1)
	for _, a := range c.letters[0].Attributes {
		if a.Value == "forged" {
			t.Errorf("the dead letter kept the publisher's %s", a.Name)
		}
	}
}

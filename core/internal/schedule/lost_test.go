package schedule

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// storedLog returns a topic with a message for each delay, and each message in an object of its own.
func storedLog(t *testing.T, delays ...time.Duration) (*node, *topic) {
	n := newNode(t, 1, Limits{})
	log := n.topics[0]
	for _, delay := range delays {
		if err := log.schedule(delay, 10); err != nil {
			t.Fatal(err)
		}
	}
	log.closedEnd = log.Next()
	return n, log
}

func (l *topic) expect(released int, lost ...model.Offset) {
	l.n.t.Helper()
	problem := l.r.Problem()
	if len(l.released) != released || !slices.Equal(l.r.Lost(), lost) || (problem == "") != (len(lost) == 0) {
		l.n.t.Fatalf("%d messages are released and %v lost, with the problem %q; want %d and %v",
			len(l.released), l.r.Lost(), problem, released, lost)
	}
}

func TestLostObjectDelaysOnlyItsMessagesUntilItIsBack(t *testing.T) {
	n, log := storedLog(t, 0, 0, 0, 0, 0)
	log.lost = []model.Offset{1, 4}
	n.run(5 * time.Second)
	log.expect(3, 1, 4)
	if log.start != 0 || log.r.Overdue(model.Wall(n.now)) < 3*time.Second {
		t.Errorf("the log starts at %d, and messages are %v overdue", log.start, log.r.Overdue(model.Wall(n.now)))
	}

	log.lost = []model.Offset{1}
	n.run(3 * gapRetryEvery)
	log.expect(4, 1)
	log.lost = nil
	n.run(2 * gapRetryEvery)
	log.expect(5)
	if log.start != 5 {
		t.Errorf("the log starts at %d", log.start)
	}
}

func TestObjectThatIsLostAfterIndexingDelaysNoOther(t *testing.T) {
	const beyondWindow = time.Duration(loadAhead) + time.Minute
	n, log := storedLog(t, beyondWindow, beyondWindow, beyondWindow)
	n.run(time.Second)
	log.lost = []model.Offset{1}
	n.run(beyondWindow)
	log.expect(2, 1)
}

func TestCancelingLostMessagesLetsTheLogBeTrimmed(t *testing.T) {
	n, log := storedLog(t, 0, 0)
	log.lost = []model.Offset{0, 1}
	n.run(5 * time.Second)
	log.expect(0, 0, 1)
	log.outbox.Open.Close(log.lost)
	log.Wake()
	n.run(5 * time.Second)
	log.expect(0)
	if log.start != 2 {
		t.Errorf("the log starts at %d", log.start)
	}
}

func TestMessageIsLostOnlyWithAllItsRecords(t *testing.T) {
	for _, c := range []struct {
		name          string
		start         model.Offset
		objects, want []model.Offset
	}{
		{name: "original", objects: []model.Offset{0}},
		{name: "copy", objects: []model.Offset{1}},
		{name: "both", objects: []model.Offset{0, 1}, want: []model.Offset{0}},
		{name: "copy of a trimmed original", start: 1, objects: []model.Offset{1}, want: []model.Offset{0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, log := storedLog(t, 0)
			records, err := RecordsFrom(log.batches[0], 0)
			if err != nil {
				t.Fatal(err)
			}
			copied := batch.Encode([]batch.Message{records[0].stored()}, batch.Options{})
			copied.Stamp(1, 0)
			log.batches = append(log.batches, copied)
			log.outbox.Open.Close([]model.Offset{1})
			log.start, log.r.indexed, log.lost = c.start, c.start, c.objects
			n.run(5 * time.Second)
			log.expect(1-len(c.want), c.want...)
		})
	}
}

func TestCompactionKeepsAnObjectThatIsLostMeanwhile(t *testing.T) {
	n, log := storedLog(t, time.Hour, 0, 0, 0)
	for log.r.trimTo == 0 {
		if n.now.Sub(0) > time.Minute {
			t.Fatal("no compaction starts")
		}
		n.run(10 * time.Millisecond)
	}
	log.lost = []model.Offset{0}
	n.run(5 * time.Second)
	log.expect(3, 0)
	if log.start != 0 {
		t.Errorf("the log starts at %d", log.start)
	}
}

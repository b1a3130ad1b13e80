package schedule

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestNothingIsReleasedByThisNodesClockAlone(t *testing.T) {
	n, log := storedLog(t, time.Second)
	n.run(500 * time.Millisecond)
	n.timeUnknown = true
	n.run(5 * time.Second)
	log.expect(0)
	n.timeUnknown = false
	n.run(2 * pollEvery)
	log.expect(1)
}

func TestCanceledMessageInTheWindowIsNotReleased(t *testing.T) {
	n, log := storedLog(t, time.Second, time.Second, time.Second)
	n.run(500 * time.Millisecond)
	log.cancel(1)
	n.run(time.Second)
	log.expect(2)
}

func TestRefusedReleaseIsRepeatedAfterAPause(t *testing.T) {
	n, log := storedLog(t, 0)
	log.refusals = 10
	n.run(9 * releaseEvery)
	log.expect(0)
	n.run(5 * releaseEvery)
	log.expect(1)
}

func TestMessageGoesToItsPartitionOnceTheCatalogHasIt(t *testing.T) {
	n, log := storedLog(t)
	key := []byte("key")
	_ = log.add(call.ScheduledMessage{HasPartition: true, Partition: 63, Message: batch.Message{Key: key}})
	_ = log.add(call.ScheduledMessage{Message: batch.Message{Key: key}})
	n.run(time.Second)
	log.expect(0) // the second must not overtake the first

	n.catalog.partitions = 64
	log.Wake()
	n.run(time.Second)
	log.expect(2)
	first, second := log.sent[0].Partition, log.sent[1].Partition
	if first != 63 || second != batch.PartitionFor(key, 64, model.XXH64) {
		t.Errorf("the messages went to the partitions %d and %d", first, second)
	}
}

func TestLimitOfPendingMessagesRefusesNoCopies(t *testing.T) {
	log := newNode(t, 1, Limits{Pending: 1}).topics[0]
	if first, second := log.schedule(time.Hour, 1), log.schedule(time.Hour, 1); first != nil || second == nil {
		t.Fatalf("the first message got %v, and the second %v", first, second)
	}
	copies := log.batches[0].WithProducer(outbox.Producer(model.GroupID(0)), 1)
	if err := log.r.Admit(copies, log.Next()); err != nil {
		t.Errorf("a copy got %v", err)
	}
	log.cancel(0)
	if err := log.schedule(time.Hour, 1); err != nil {
		t.Errorf("after a cancellation: %v", err)
	}
}

package partition

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file is the replicated memory of message IDs; ids_leader.go has the leader's decisions.
//
// Apply must not read a batch's body, which may be compressed or a placeholder. A publish with IDs therefore takes two
// adjacent entries, or one if all its messages are repeats:
//
//	cmdIDs       lists the new IDs and the repeats; it is only announced
//	batch        lacks the repeats and has batch.StampHasIDs; its IDs are now remembered
//	cmdRepeats   stands for a batch of nothing but repeats
//	cmdForgetIDs forgets the oldest IDs
//
// A leader can fail between the first two. No later batch uses that announcement: it has its own, or lacks the flag.
//
// A producer's sequence counts its repeats too. To answer the retry of a batch that had some, the partition keeps a
// receipt. The batch's entry in the producer's memory says that it needs one, so a retry that outlasts the receipt is
// refused instead of getting wrong offsets.

// Apply reads these limits.
const (
	// A span of IDs ends at this size or age. It is forgotten as a whole.
	maxSpanBytes = 2048 * storedIDSize
	maxSpanAge   = time.Second

	// maxReceiptWeight holds 64 full batches of the Go client, which is twice what it can have in flight.
	maxReceiptWeight = model.ProducerMemory * (4096 + emptyReceiptWeight)
	// emptyReceiptWeight is a receipt's own memory, counted in repeats.
	emptyReceiptWeight = 5
	receiptLifetime    = model.CrowdedExpiry
)

// storedIDSize is that of a batch.IDHash and the offset of its message.
const storedIDSize = 24

// hadRepeats is set in remembered.base if only a receipt can tell the offsets of the batch.
const hadRepeats model.Offset = 1 << 63

func (b *remembered) firstOffset() model.Offset { return b.base &^ hadRepeats }

// idTable is what a partition remembers of IDs.
type idTable struct {
	spans []idSpan // in the order of the log
	count int      // of the IDs in spans

	receipts      []receipt // in the order of the log
	receiptWeight int

	announced publishedIDs // by the last cmdIDs, until the next batch
}

// idSpan holds the IDs of consecutive batches.
type idSpan struct {
	began      model.Wall // log time of the first
	last, aged model.Wall // log time and age clock of the last
	entries    []byte     // only appended to, because snapshots share it
}

// publishedIDs is the leader's verdict on the IDs of one batch.
type publishedIDs struct {
	fresh   batch.IDList   // with their indexes in the batch that is stored
	repeats []batch.Repeat // with their indexes in the batch as it was sent
}

// sentBatch identifies a batch as its producer has sent it.
type sentBatch struct {
	producer model.ProducerID
	epoch    model.Epoch
	sequence model.Sequence
	count    uint32
}

func sentBatchOf(v batch.View) sentBatch {
	return sentBatch{v.Producer(), v.Epoch(), v.Sequence(), v.Count()}
}

// receipt has the repeats of a producer's batch.
type receipt struct {
	sent     sentBatch
	at, aged model.Wall
	repeats  []batch.Repeat
}

func (r *receipt) weight() int { return emptyReceiptWeight + len(r.repeats) }

func (g *idSpan) len() int { return len(g.entries) / storedIDSize }

func (g *idSpan) at(i int) (batch.IDHash, model.Offset) {
	entry, le := g.entries[i*storedIDSize:][:storedIDSize], binary.LittleEndian
	return batch.IDHash{le.Uint64(entry), le.Uint64(entry[8:])}, model.Offset(le.Uint64(entry[16:]))
}

func (g *idSpan) all() iter.Seq2[batch.IDHash, model.Offset] {
	return func(yield func(batch.IDHash, model.Offset) bool) {
		for i := 0; i < g.len() && yield(g.at(i)); i++ {
		}
	}
}

// end returns the offset after the span's last message.
func (g *idSpan) end() model.Offset {
	_, last := g.at(g.len() - 1)
	return last + 1
}

func (t *idTable) isUsed() bool {
	return t.count > 0 || len(t.receipts) > 0 || len(t.announced.fresh) > 0 || len(t.announced.repeats) > 0
}

// takeAnnounced returns the IDs of a batch, and false if they are missing or cannot be its own.
func (t *idTable) takeAnnounced(v batch.View) (publishedIDs, bool) {
	ids := t.announced
	t.announced = publishedIDs{}
	if v.StampFlags()&batch.StampHasIDs == 0 {
		return publishedIDs{}, true
	}
	isAnnounced := len(ids.fresh) > 0 || len(ids.repeats) > 0
	return ids, isAnnounced && ids.fresh.Check(v.Count()) == nil
}

// rememberIDs adds the IDs of a batch that has just been accepted.
func (s *state) rememberIDs(fresh batch.IDList, base model.Offset) {
	t := &s.ids
	for i := range fresh.Len() {
		index, hash := fresh.At(i)
		g := t.openSpan(s.clock.Time)
		g.last, g.aged = s.clock.Time, s.clock.Aged
		g.entries = binary.LittleEndian.AppendUint64(g.entries, hash[0])
		g.entries = binary.LittleEndian.AppendUint64(g.entries, hash[1])
		g.entries = binary.LittleEndian.AppendUint64(g.entries, uint64(base)+uint64(index))
	}
	t.count += fresh.Len()
}

// openSpan returns the span that takes the next ID.
func (t *idTable) openSpan(now model.Wall) *idSpan {
	capacity := storedIDSize
	if n := len(t.spans); n > 0 {
		last := &t.spans[n-1]
		if len(last.entries) < maxSpanBytes && now-last.began < model.Wall(maxSpanAge) {
			return last
		}
		if len(last.entries) >= maxSpanBytes {
			capacity = maxSpanBytes // a busy partition fills the next one too
		}
		if cap(last.entries) > len(last.entries)+len(last.entries)/8 {
			last.entries = slices.Clone(last.entries)
		}
	}
	t.spans = append(t.spans, idSpan{began: now, entries: make([]byte, 0, capacity)})
	return &t.spans[len(t.spans)-1]
}

// acceptRepeats moves a producer on by a batch of nothing but repeats, if its sequence fits.
func (s *state) acceptRepeats(sent sentBatch, start bool, repeats []batch.Repeat) bool {
	if sent.producer == 0 {
		return true
	}
	if sent.fit(s.standing(sent.producer), start) != fits {
		return false
	}
	s.remember(sent, s.next, repeats)
	return true
}

// fit is fitOf for a batch whose bytes are not at hand.
func (b sentBatch) fit(s standing, start bool) fit {
	header := batch.Encode([]batch.Message{{}}, batch.Options{Epoch: b.epoch, Sequence: b.sequence})
	return fitOf(s, header, start)
}

func (t *idTable) keepReceipt(r receipt) {
	t.receipts = append(t.receipts, r)
	t.receiptWeight += r.weight()
	for t.receiptWeight > maxReceiptWeight {
		t.dropOldestReceipt()
	}
}

func (t *idTable) dropOldestReceipt() {
	t.receiptWeight -= t.receipts[0].weight()
	t.receipts[0] = receipt{}
	t.receipts = t.receipts[1:]
}

// repeatsOf returns the repeats of a producer's batch, or nil if it has no receipt.
func (t *idTable) repeatsOf(sent sentBatch) []batch.Repeat {
	for i := len(t.receipts) - 1; i >= 0; i-- {
		if t.receipts[i].sent == sent {
			return t.receipts[i].repeats
		}
	}
	return nil
}

// forget drops the spans that end at or below an offset, and the receipts from before a log time. It calls dropped
// for each of those spans.
func (t *idTable) forget(below model.Offset, before model.Wall, dropped func(*idSpan)) {
	for len(t.spans) > 0 && t.spans[0].end() <= below {
		dropped(&t.spans[0])
		t.count -= t.spans[0].len()
		t.spans[0] = idSpan{}
		t.spans = t.spans[1:]
	}
	for len(t.receipts) > 0 && t.receipts[0].at < before {
		t.dropOldestReceipt()
	}
}

// Code implements wire.Coder.
func (t *idTable) Code(c *wire.Codec) {
	wire.Slice(c, &t.spans, codeIDSpan)
	wire.Slice(c, &t.receipts, codeReceipt)
	call.CodeIDs(c, &t.announced.fresh)
	call.CodeRepeats(c, &t.announced.repeats)
	if !c.Decoding {
		return
	}
	t.announced.fresh = slices.Clone(t.announced.fresh)
	for i := range t.spans {
		t.count += t.spans[i].len()
	}
	for i := range t.receipts {
		t.receiptWeight += t.receipts[i].weight()
	}
}

func codeIDSpan(c *wire.Codec, g *idSpan) {
	wire.Int(c, &g.began)
	wire.Int(c, &g.last)
	wire.Int(c, &g.aged)
	if !c.Decoding {
		size := uint64(len(g.entries))
		wire.Uint(c, &size)
		c.Share(g.entries[:size:size])
		return
	}
	c.Bytes(&g.entries)
	g.entries = slices.Clone(g.entries) // or one span would keep the whole snapshot in memory
	if len(g.entries) == 0 || len(g.entries)%storedIDSize != 0 {
		c.Fail(fmt.Errorf("%d bytes are not a span of message IDs", len(g.entries)))
	}
}

func codeReceipt(c *wire.Codec, r *receipt) {
	codeSentBatch(c, &r.sent)
	wire.Int(c, &r.at)
	wire.Int(c, &r.aged)
	call.CodeRepeats(c, &r.repeats)
}

func codeSentBatch(c *wire.Codec, b *sentBatch) {
	wire.Uint(c, &b.producer)
	wire.Uint(c, &b.epoch)
	wire.Uint(c, &b.sequence)
	wire.Uint(c, &b.count)
}

// RememberedIDs returns the number of IDs that a replica remembers, and its share of the node's limit. The latter also
// counts the receipts.
func RememberedIDs(m *Machine) (count, weight int) {
	t := &m.st.ids
	return t.count, t.count + t.receiptWeight
}

package session

// buffer counts the held messages, and keeps those that are not taken. A message is held from its arrival until it is
// processed, given back or dropped. The consumer limits the number and the bytes of the held messages by pulling only
// when there is room for the response.
type buffer struct {
	queue     deliveryQueue
	held      int    // received and not processed: in the queue or taken
	heldBytes int    // of those
	started   int    // of those, the ones that Start has admitted
	parked    int    // of those, the ones that do not count against MaxBuffered, as of the last Poll
	recalls   uint64 // see Consumer.Recalls
}

// hold counts a message that enters the queue.
func (b *buffer) hold(d *Delivery) {
	b.held++
	b.heldBytes += d.Message.Size()
}

// unhold ends the holding of a message, whether it was buffered or taken.
func (b *buffer) unhold(d *Delivery) {
	b.noteEnded(d)
	b.held--
	b.heldBytes -= d.Message.Size()
}

// drop removes the selected messages that were not taken yet.
func (b *buffer) drop(which func(*Delivery) bool) {
	b.queue.remove(func(d *Delivery) bool {
		isSelected := which(d)
		if isSelected {
			b.unhold(d)
		}
		return isSelected
	})
}

// noteStarted follows the admission of a message.
func (b *buffer) noteStarted(d *Delivery) {
	d.started = true
	b.started++
}

// noteEnded makes a message that is still held wait again.
func (b *buffer) noteEnded(d *Delivery) {
	if d.started {
		d.started = false
		b.started--
	}
}

// used counts the held messages that take up room.
func (b *buffer) used() int { return max(0, b.held-b.parked) }

// waiting counts the held messages that no handler has.
func (b *buffer) waiting() int { return b.held - b.started }

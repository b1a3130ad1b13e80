package lease

// State is the state of one message. The package comment describes each.
type State uint8

// The states.
const (
	Free State = iota
	Leased
	Held
	Stale
	Void
	Acked
)

// String returns the state's name.
func (s State) String() string {
	return [...]string{"free", "leased", "held", "stale", "void", "acked"}[s]
}

// HasLease reports whether a consumer holds the message, which then counts toward its limits.
func (s State) HasLease() bool { return s == Leased || s == Held || s == Stale }

// Expires reports whether the message has a lease with a deadline. A Held one ends with the lease that it waits for.
func (s State) Expires() bool { return s == Leased || s == Stale }

// event is something that happens to one message.
type event uint8

const (
	eventTake     event = iota // a pull gets it
	eventFinish                // an ack names its current delivery; that ack's own event follows
	eventAck                   // it is acked, and so are the earlier messages of its key
	eventEarlyAck              // it is acked, but an earlier message of its key is not
	eventRelease               // the earlier messages of its key have all been acked
	eventReturn                // its lease ends without an ack
	eventRecall                // an earlier message of its key has been returned
)

// transition returns a message's state after an event. p is the policy of its latest lease.
func transition(s State, e event, p Policy) State {
	switch e {
	case eventTake:
		if s == Free || s == Void {
			return Leased
		}
	case eventFinish:
		if s == Stale {
			return Void
		}
	case eventAck:
		// The ack of a Free message is late: its lease has ended, but its consumer has handled it.
		if s == Free || s == Leased {
			return Acked
		}
	case eventEarlyAck:
		// Tapedeck's own clients drop a key's later messages themselves, so their acks need no check.
		if (s == Free || s == Leased) && !p.OutlivesSession {
			return Acked
		}
		if s == Leased {
			return Held
		}
	case eventRelease:
		if s == Held {
			return Acked
		}
	case eventReturn:
		if s == Leased || s == Held {
			return Free
		}
		if s == Stale {
			return Void
		}
	case eventRecall:
		switch {
		case s == Acked:
		case s.Expires() && p.SurvivesRecall:
			return Stale
		case p.OutlivesSession:
			return Void
		default:
			return Free
		}
	}
	return s
}

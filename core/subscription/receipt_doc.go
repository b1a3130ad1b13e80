package subscription

// The code in receipt*.go follows how far the client of a Pub/Sub stream has read. The coordinator's leader has one Tracker for
// each such member, because a client's acks and extensions can arrive at any node. The next
// leader learns whether the client extends its leases. Nothing else here is replicated.
//
// A stream is read in order, so an ack, nack or extension of one delivery shows that the client has read all earlier
// ones. Silence shows the opposite only for a client that extends each lease when it receives the message, as Google's
// subscribers do. A client is therefore in one of these states:
//
//	new      -> extends   it extends a lease while it is new, or within ShortLease of the delivery
//	new      -> silent    it has not done so in the time that its first delivery needs on a slow link
//	silent   -> extends   it extends a lease within ShortLease of the delivery
//
// A silent client is served as by Google's service. The others have a send window, and one that extends also has short
// leases, which its stream renews. Its unread messages are then free soon after the stream has ended.

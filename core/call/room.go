package call

// Room is how many calls may be under way, of a limit, for one more to be taken up. A
// quarter is kept from those that wait for something to come: readers that have read all
// would otherwise keep publishers and acks out.
func Room(limit int, c any) int {
	waits := false
	switch c := c.(type) {
	case *Pull:
		waits = c.Wait > 0
	case *Fetch:
		waits = c.Wait > 0
	case *LocatePartitions:
		waits = c.Wait > 0
	case *JoinGroup, *SyncGroup:
		waits = true
	case *Grant:
		waits = c.Wait > 0
	case *Read:
		waits = c.Wait > 0
	}
	if waits {
		return limit - limit/4
	}
	return limit
}

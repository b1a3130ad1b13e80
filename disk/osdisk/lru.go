package osdisk

// lru is an intrusive list of handles, so that reads and writes allocate nothing.
type lru struct {
	oldest, newest *handle
	count          int
}

// lruLinks is the position of a handle in an lru.
type lruLinks struct {
	list         *lru // nil if the handle is in none
	older, newer *handle
}

func (l *lru) push(h *handle) {
	h.idle = lruLinks{list: l, older: l.newest}
	if l.newest == nil {
		l.oldest = h
	} else {
		l.newest.idle.newer = h
	}
	l.newest = h
	l.count++
}

// remove takes the handle out of its list, if it is in one.
func (k *lruLinks) remove() {
	if k.list == nil {
		return
	}
	if k.older == nil {
		k.list.oldest = k.newer
	} else {
		k.older.idle.newer = k.newer
	}
	if k.newer == nil {
		k.list.newest = k.older
	} else {
		k.newer.idle.older = k.older
	}
	k.list.count--
	*k = lruLinks{}
}

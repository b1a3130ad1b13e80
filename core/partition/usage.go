package partition

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
)

// Usage describes a replica's traffic and size, for metrics. The counters are not replicated
// and start at 0 with the replica. Bytes are those of stored batches, after compression.
type Usage struct {
	PublishedMessages, PublishedBytes uint64 // committed while this replica led
	ReadBytes                         uint64 // returned to readers
	TransferredMessages               uint64 // released or redriven while this replica led
	RepeatedMessages                  uint64 // dropped for their IDs while this replica led
	LocalBytes                        uint64 // currently in local segments
}

// Usage returns the current figures.
func (m *Machine) Usage() Usage {
	u := m.usage
	u.LocalBytes = m.st.bytes
	return u
}

func (m *Machine) countPublished(v batch.View) {
	if m.lead != nil {
		m.usage.PublishedMessages += uint64(v.Count())
		m.usage.PublishedBytes += uint64(len(v))
	}
}

func (m *Machine) countRead(resp call.Response) {
	if r, ok := resp.(*call.ReadResult); ok && r != nil {
		m.usage.ReadBytes += uint64(r.Size())
	}
}

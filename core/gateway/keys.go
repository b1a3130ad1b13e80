package gateway

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

func missingKey(field string, i int, t *model.Topic) *model.Error {
	return model.Invalid(fmt.Sprintf("%s[%d].key", field, i), "is required, because topic %q is compacted", t.Name)
}

// checkKeys returns an error if the topic is compacted and a message has no key.
func checkKeys(field string, messages []batch.Message, t *model.Topic) *model.Error {
	if t.Cleanup.Compacts() {
		if i := slices.IndexFunc(messages, func(m batch.Message) bool { return !m.HasKey() }); i >= 0 {
			return missingKey(field, i, t)
		}
	}
	return nil
}

// checkBatchKeys is checkKeys for an encoded batch, which it decodes only if it has the hash of an empty key.
func (g *Gateway) checkBatchKeys(rq *request, v batch.View, t *model.Topic, then func()) {
	suspect, empty := false, uint32(batch.KeyHash(nil)>>32)
	for i := 0; t.Cleanup.Compacts() && !suspect && i < int(v.Count()); i++ {
		hash, _ := v.Entry(i)
		suspect = hash == empty
	}
	if !suspect {
		then()
		return
	}
	keyless := -1
	unpack := g.cfg.Unpack
	hasKey := func(i int, m *batch.Message) bool {
		if !m.HasKey() {
			keyless = i
		}
		return keyless < 0
	}
	g.h.Submit(&work.Job{Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: v.ExpandedSize(), Canceled: rq.ended,
		Run: func() { _ = v.Scan(unpack, 0, int(v.Count()), hasKey) }, // verify refuses what cannot be decoded
		Done: func() {
			if keyless >= 0 {
				g.reply(rq, nil, missingKey("messages", keyless, t))
				return
			}
			then()
		},
	})
}

package node

import (
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// LoadOffline reads the state of a stopped node and changes nothing. Unlike Open, it accepts
// the directory of a removed node, and it falls back to the last checkpoint if the journal is
// corrupt. The findings describe that corruption.
func LoadOffline(f disk.FS, e record.Engine) (*core.Loaded, []Finding, error) {
	h, r := &Host{cfg: Config{FS: f}}, &Report{}
	content, err := readFile(f, IdentityFile)
	switch {
	case err != nil:
		err = r.refused(err)
	case content == nil:
		err = errors.New(IdentityFile + " is missing")
	default:
		err = r.refused(decodeIdentity(content, &h.identity, compat.Latest()))
	}
	if err == nil && len(r.Findings) == 0 {
		err = h.manifestOnly(r)
	}
	usable := err == nil && len(r.Findings) == 0
	if usable {
		err = h.verifyJournal(r, e)
	}
	if err != nil {
		return nil, nil, err
	}
	if len(r.Findings) > 0 {
		if f := r.Findings[0]; !usable || r.Newer || h.recover.Checkpoint == nil {
			return nil, nil, fmt.Errorf("%s at byte %d: %s", f.File, f.Position, f.Cause)
		}
		h.recover.Records = nil
	}
	h.recover.Incarnation = h.identity.Incarnation
	loaded, _, err := h.recover.Load("", core.Limits{})
	return loaded, r.Findings, err
}

// ScanPartition calls visit for each intact batch of a partition, in order, and returns the
// damage that it skipped. A batch is valid only during the call.
func ScanPartition(f disk.FS, p *core.StoredPartition, visit func(batch.View) error) ([]*segment.Damaged, error) {
	retained := func(v batch.View) error {
		if v.Base() < p.LogStart {
			return nil
		}
		return visit(v)
	}
	start := min(max(p.Segments.Start, p.LogStart), p.Segments.End)
	damage, err := segment.Scan(f, segmentDir(p.Segments.Group), start, p.Segments.End, retained)
	for i := 0; i < len(p.Journal) && err == nil; i++ {
		v := p.Journal[i]
		if batch.IsPlaceholder(v) {
			damage = append(damage, &segment.Damaged{File: journalDir, Cause: placeholderCause, Offset: v.Base(), End: v.Next()})
			continue
		}
		err = retained(v)
	}
	return damage, err
}

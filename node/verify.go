package node

import (
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// Finding is something wrong with a data folder.
type Finding struct {
	File     string
	Position int64 // byte in File
	Cause    string
}

// Report is what a check of a data folder read and found.
type Report struct {
	Disk, Starts      uint64
	Records           int // of the journal
	Groups            int // with segments
	Batches           int // in segments
	Findings          []Finding
	Torn              *record.Torn // the journal's end, cut at the next start; nothing is wrong with that
	Founded, Readable bool         // Readable: the state could be put together, so segments were checked
	Newer             bool         // the last finding is intact data that needs a newer release; the check stopped there
}

func (r *Report) say(file string, position int64, cause string, args ...any) {
	r.Findings = append(r.Findings, Finding{file, position, fmt.Sprintf(cause, args...)})
}

// refused adds what an error says is wrong; other errors are given back.
func (r *Report) refused(err error) error {
	var x *record.Refused
	if !errors.As(err, &x) {
		return err
	}
	r.Newer = r.Newer || x.Newer
	r.say(x.File, x.Position, "%s", x.Cause)
	return nil
}

// Verify checks a data folder that no node is using, and changes nothing: the
// identity, manifest and checkpoint, the journal by the rule that a start goes by,
// and every byte of every segment that the two account for. The error is about
// reading, not about what was read.
func Verify(f disk.FS, e record.Engine) (*Report, error) {
	r := &Report{}
	h := &Host{cfg: Config{FS: f}}
	content, err := readFile(f, IdentityFile)
	switch {
	case err != nil:
		if err := r.refused(err); err != nil {
			return nil, err
		}
	case content == nil:
		if err := r.refused(h.mustBeEmpty()); err != nil {
			return nil, err
		}
		if len(r.Findings) == 0 {
			return r, nil // an empty folder
		}
	default:
		if err := r.refused(decodeIdentity(content, &h.identity, compat.Latest())); err != nil {
			return nil, err
		}
	}
	if r.Newer {
		return r, nil
	}
	if h.identity.refused != "" {
		r.say(IdentityFile, 0, "the directory must not be used: %s", h.identity.refused)
	}
	r.Disk, r.Starts, r.Founded = uint64(h.identity.Disk), h.identity.Starts(), h.identity.founded
	if err := h.manifestOnly(r); err != nil {
		return nil, err
	}
	if r.Newer {
		return r, nil
	}
	if err := h.verifyJournal(r, e); err != nil {
		return nil, err
	}
	if err := h.verifySegments(r); err != nil {
		return nil, err
	}
	// This comes last, because damage here must not keep the segments from being checked.
	return r, h.verifyOpenSegments(r)
}

func (h *Host) manifestOnly(r *Report) error {
	content, err := readFile(h.cfg.FS, manifestFile)
	if err != nil || content == nil {
		return r.refused(err)
	}
	if err := wire.Decode(content, &h.manifest); err != nil {
		return r.refused(undecodable(manifestFile, err, unreadableAdvice))
	}
	return r.refused(h.readCheckpoint())
}

func (h *Host) verifyJournal(r *Report, e record.Engine) error {
	mark := record.Mark{Sequence: h.manifest.durable}
	records, torn, err := record.ExamineChecked(e, h.manifest.generation, mark, h.completeRecords)
	if err != nil {
		return r.refused(inJournal(err))
	}
	r.Records, r.Torn = len(records), torn
	return r.refused(h.take(records))
}

// verifySegments needs what says which segments there have to be, whole.
func (h *Host) verifySegments(r *Report) error {
	if len(r.Findings) > 0 {
		return nil
	}
	h.recover.Incarnation = h.identity.Incarnation
	loaded, marks, err := h.recover.Load("", core.Limits{})
	if err != nil {
		return r.refused(undecodable(journalDir, err, wipeAdvice))
	}
	if r.Readable = true; h.identity.founded && !loaded.Founded() {
		r.say(journalDir, 0, "has no cluster state, although %s shows that the node joined a cluster", IdentityFile)
	}
	for _, m := range marks {
		n, found, err := segment.Verify(h.cfg.FS, segmentDir(m.Group), m.Start, m.End)
		if errors.Is(err, wire.ErrNewer) {
			return r.refused(record.Newer(segmentDir(m.Group), 0, err))
		}
		if err != nil {
			return err
		}
		found = append(found, segment.VerifyOrigin(h.cfg.FS, segmentDir(m.Group), loaded.FirstTimes(m.Group))...)
		r.Groups++
		r.Batches += n
		for _, d := range found {
			r.say(d.File, d.Position, "%s", d.Cause)
		}
	}
	return nil
}

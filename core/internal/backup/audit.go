package backup

import "github.com/tapedeck/tapedeck/core/internal/audit"

// Audit checks that the writer promises no more than its verified manifest holds.
func (w *Writer) Audit(a *audit.Report) {
	a.Require("a backup ends within its manifest", w.End <= w.saved.End)
	a.Require("an incomplete backup promises no messages", w.lost == nil || w.End == 0)
	if w.Group.Leading() {
		a.Require("a backup holds only applied entries", max(w.Covered, w.written, w.index) <= w.Group.Applied())
		a.Require("a manifest holds only committed messages", w.saved.End <= w.Group.MessagesEnd())
	}
}

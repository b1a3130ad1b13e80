package node

import "github.com/tapedeck/tapedeck/disk/record"

// conflictFile keeps a node that has created a second cluster from starting again. It is a file
// of its own, and not a refusal in IDENTITY, so that the operator can remove it.
const conflictFile = "CONFLICT"

func conflict(cause string) *record.Refused {
	return &record.Refused{File: conflictFile, Cause: cause, Conflict: true,
		Advice: "if the node lost its data and belongs to that cluster, export any messages published to it since, " +
			"then run `tapedeck node rebuild` on the directory and start it with --join; if it is meant to be " +
			"separate, remove it from that cluster and delete the file " + conflictFile}
}

func (h *Host) recordConflict(cause string) error {
	if err := writeFile(h.cfg.FS, conflictFile, []byte(cause)); err != nil {
		return err
	}
	return conflict(cause)
}

func (h *Host) checkConflict() error {
	cause, err := readFile(h.cfg.FS, conflictFile)
	if cause == nil {
		return err
	}
	return conflict(string(cause))
}

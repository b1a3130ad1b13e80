package record

import "sort"

// TailCheck examines the last records of a journal, whose sync may not have completed. It returns
// the number of leading ones to keep. The others count as a torn write.
//
// It lets a caller sync the journal and the files that its records refer to at the same time. The
// caller must complete both before it appends again, because later records witness earlier ones.
type TailCheck func(tail []Record) (keep int, err error)

// flagDiscards on a start frame discards the records after its sequence. They may span several
// files, which could not be truncated in one step.
const flagDiscards uint8 = 1

func (s *survey) checkTail() error {
	witness := max(s.mark, s.synced)
	tail := s.records[s.indexAfter(witness):]
	if s.check == nil || len(tail) == 0 {
		return nil
	}
	keep, err := s.check(tail)
	if err == nil && keep < len(tail) {
		s.discardAfter(tail[keep].Sequence - 1)
	}
	return err
}

func (s *survey) indexAfter(sequence uint64) int {
	return sort.Search(len(s.records), func(i int) bool { return s.records[i].Sequence > sequence })
}

// discardAfter drops records. Every start frame repeats the flag until a record follows, because
// parts without a record are removed.
func (s *survey) discardAfter(sequence uint64) {
	s.records, s.last, s.startFlags = s.records[:s.indexAfter(sequence)], sequence, flagDiscards
}

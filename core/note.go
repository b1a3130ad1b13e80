package core

import "fmt"

// NoteLevel is the severity of a Note.
type NoteLevel int8

// Levels of notes.
const (
	NoteInfo  NoteLevel = iota - 1 // an expected change, or a recovery
	NoteWarn                       // a fault that the cluster tolerates
	NoteError                      // a fault that needs an operator
)

func (s *Shard) log(level NoteLevel, format string, args ...any) {
	s.emit(Note{Text: fmt.Sprintf(format, args...), Level: level})
}

func (s *Shard) info(format string, args ...any)     { s.log(NoteInfo, format, args...) }
func (s *Shard) note(format string, args ...any)     { s.log(NoteWarn, format, args...) }
func (s *Shard) logError(format string, args ...any) { s.log(NoteError, format, args...) }

// Info implements host.Group.
func (m *member) Info(text string) { m.s.info("%s", text) }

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

func (e *env) log(level NoteLevel, format string, args ...any) {
	e.emit(Note{Text: fmt.Sprintf(format, args...), Level: level})
}

func (e *env) info(format string, args ...any)     { e.log(NoteInfo, format, args...) }
func (e *env) note(format string, args ...any)     { e.log(NoteWarn, format, args...) }
func (e *env) logError(format string, args ...any) { e.log(NoteError, format, args...) }

// Info implements host.Group.
func (m *member) Info(text string) { m.s.info("%s", text) }

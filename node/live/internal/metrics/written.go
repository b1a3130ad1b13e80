package metrics

import (
	"time"

	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
)

// Journal counts what an engine's journal does.
func (m *Metrics) Journal(e record.Engine) record.Engine {
	if e == nil {
		return nil
	}
	return countedEngine{e, m}
}

type countedEngine struct {
	record.Engine
	metrics *Metrics
}

// Open implements record.Engine.
func (e countedEngine) Open() (disk.Journal, error) {
	j, err := e.Engine.Open()
	if err != nil {
		return nil, err
	}
	return countedJournal{j, e.metrics}, nil
}

type countedJournal struct {
	disk.Journal
	metrics *Metrics
}

// Append implements disk.Journal.
func (j countedJournal) Append(parts ...[]byte) error {
	j.metrics.journalBytes.Add(float64(wire.Pieces(parts).Len()))
	return j.Journal.Append(parts...)
}

// Sync implements disk.Journal.
func (j countedJournal) Sync() error {
	began := time.Now()
	err := j.Journal.Sync()
	j.metrics.syncSeconds.Observe(time.Since(began).Seconds())
	return err
}

// Files counts what is written to a file system.
func (m *Metrics) Files(f disk.FS) disk.FS { return countedFS{f, m} }

type countedFS struct {
	disk.FS
	metrics *Metrics
}

// Create implements disk.FS.
func (f countedFS) Create(name string) (disk.File, error) { return f.counted(f.FS.Create(name)) }

// Open implements disk.FS.
func (f countedFS) Open(name string) (disk.File, error) { return f.counted(f.FS.Open(name)) }

func (f countedFS) counted(file disk.File, err error) (disk.File, error) {
	if err != nil {
		return nil, err
	}
	return countedFile{file, f.metrics}, nil
}

type countedFile struct {
	disk.File
	metrics *Metrics
}

// WriteAt implements disk.File.
func (f countedFile) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(b, at)
	f.metrics.fileBytes.Add(float64(n))
	return n, err
}

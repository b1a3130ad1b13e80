package engine

import (
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// This file makes reads of stored messages yield to publishing.
//
// A replay reads in large parts, several at a time, and can occupy every core for milliseconds. While
// a node appends messages, a Pacer spreads those reads evenly over time. Reads from the cache of
// recent batches do not pass through it.

const (
	// ratePerCore is the read rate in bytes per second while messages are appended.
	ratePerCore = 128 << 20
	// catchUp more bytes may be read for each appended byte, so that consumers can overtake publishers.
	catchUp = 8
	// liveFor is how long after an append reads are paced.
	liveFor = 100 * time.Millisecond
	// minBytes is the size of the smallest read that waits.
	minBytes = 128 << 10
	// maxDelay bounds the wait of one read, well within the timeouts of its caller.
	maxDelay = 250 * time.Millisecond
)

// DeletionPacer is one node's.
type DeletionPacer struct {
	rate    float64             // bytes per second
	delayed func(time.Duration) // called for each wait

	mu       sync.Mutex
	appended time.Time
	// When the reads so far have used up their bytes. Local reads do not queue behind downloads.
	nextRead, nextDownload time.Time
}

// NewDeletionPacer returns the pacer of a node with the given number of cores.
func NewDeletionPacer(cores int, delayed func(time.Duration)) *DeletionPacer {
	return &DeletionPacer{rate: float64(cores) * ratePerCore, delayed: delayed}
}

func (p *DeletionPacer) cost(bytes int) time.Duration {
	return time.Duration(float64(bytes) / p.rate * float64(time.Second))
}

func (p *DeletionPacer) noteAppend(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	credit := p.cost(catchUp * bytes)
	p.appended, p.nextRead, p.nextDownload = time.Now(), p.nextRead.Add(-credit), p.nextDownload.Add(-credit)
}

// wait blocks until a read may start.
func (p *DeletionPacer) wait(next *time.Time, bytes int) {
	if bytes < minBytes {
		return
	}
	p.mu.Lock()
	now, delay := time.Now(), time.Duration(0)
	if now.Sub(p.appended) < liveFor {
		// A sleep ends up to a millisecond late. The next read makes up for that.
		delay = min(max(next.Sub(now), -time.Millisecond), maxDelay)
		*next = now.Add(delay + p.cost(bytes))
	}
	p.mu.Unlock()
	if delay > 0 {
		p.delayed(delay)
		time.Sleep(delay)
	}
}

// Files returns f with paced reads of segment files. Writes to them count as appends.
func (p *DeletionPacer) Files(f disk.FS) disk.FS { return pacedFS{f, p} }

type pacedFS struct {
	disk.FS
	pacer *DeletionPacer
}

// Create implements disk.FS.
func (f pacedFS) Create(name string) (disk.File, error) { return f.paced(name, f.FS.Create) }

// Open implements disk.FS.
func (f pacedFS) Open(name string) (disk.File, error) { return f.paced(name, f.FS.Open) }

func (f pacedFS) paced(name string, open func(string) (disk.File, error)) (disk.File, error) {
	file, err := open(name)
	if err != nil || !strings.HasPrefix(name, "segments/") {
		return file, err
	}
	return pacedFile{file, f.pacer}, nil
}

type pacedFile struct {
	disk.File
	pacer *DeletionPacer
}

// ReadAt implements disk.File.
func (f pacedFile) ReadAt(b []byte, at int64) (int, error) {
	f.pacer.wait(&f.pacer.nextRead, len(b))
	return f.File.ReadAt(b, at)
}

// WriteAt implements disk.File.
func (f pacedFile) WriteAt(b []byte, at int64) (int, error) {
	f.pacer.noteAppend(len(b))
	return f.File.WriteAt(b, at)
}

// Objects returns s with paced downloads, or nil if s is nil.
func (p *DeletionPacer) Objects(s objectstore.Store) objectstore.Store {
	if s == nil {
		return nil
	}
	return pacedStore{s, p}
}

type pacedStore struct {
	objectstore.Store
	pacer *DeletionPacer
}

// Get implements objectstore.Store.
func (s pacedStore) Get(key string, offset int64, buf []byte) (int, error) {
	s.pacer.wait(&s.pacer.nextDownload, len(buf))
	return s.Store.Get(key, offset, buf)
}

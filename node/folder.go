package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// Files at the top of a data folder. Each is framed: magic u32, crc32c u32 over
// the rest, length u32 (its low bits), then the content; written whole to a temporary name,
// synced, renamed, and the folder synced.
// IdentityFile is in each node's data folder, and in no other.
const IdentityFile = "IDENTITY"

const (
	manifestFile     = "MANIFEST"
	checkpointPrefix = "checkpoint-"
	segmentsDir      = "segments"
	journalDir       = "journal"
	frameMagic       = 0x4b444154 // "TADK"
	frameHeader      = 12

	temporarySuffix = ".tmp"
	mountDir        = "lost+found" // in a folder where a file system is mounted; never touched
	awsDir          = ".aws"       // in a data directory that is also a home directory; never touched
)

const wipeAdvice = "acknowledged data may be missing, so nothing was changed: move this data directory's contents " +
	"aside and let the node rejoin empty; its peers hold the data, except for topics with one replica"

const removedAdvice = "the data directory is intact and nothing was changed: to rejoin as an empty node, " +
	"move its contents aside"

const lostAdvice = "the data directory is intact, and may have messages that the cluster has lost: " +
	"first save them with tapedeck export; then, to rejoin as an empty node, move its contents aside"

// refusal is why a folder is never to be used again.
func refusal(cause string) *record.Refused {
	r := &record.Refused{File: IdentityFile, Cause: cause, Advice: wipeAdvice}
	if r.Removed = strings.HasPrefix(cause, core.RemovedCause); r.Removed {
		r.Advice = removedAdvice
	}
	if strings.HasPrefix(cause, core.LostCause) {
		r.Advice = lostAdvice
	}
	return r
}

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// identity is who this data folder is. It is written at open and on the
// journal's lane, which never run at once.
type identity struct {
	model.Incarnation
	// founded: this folder is part of a cluster. It is set before the core hears
	// of it, so a founded folder without a founding has lost its journal.
	founded bool
	// refused is why the folder must not be used any more; "" while it may.
	refused string
	// node is whose folder this is: under another name it would answer for
	// replicas that are not its own.
	node model.NodeID
	// version is zero at cluster version 1.
	version compat.Directory
}

// Code implements wire.Coder.
func (i *identity) Code(c *wire.Codec) {
	if compat.Identity.Code(c, i.version.Prepared) >= compat.V2 {
		wire.Uint(c, &i.version.Prepared)
		wire.Uint(c, &i.version.InUse)
	}
	wire.Uint(c, &i.Disk)
	wire.Uint(c, &i.Boot)
	c.Bool(&i.founded)
	wire.String(c, &i.refused)
	wire.String(c, &i.node)
}

// manifest names what recovery starts from.
type manifest struct {
	self       model.Incarnation // of IDENTITY, not part of the file
	checkpoint uint64            // number of the checkpoint file; 0: none yet
	generation uint64            // first journal generation to replay
	durable    uint64            // journal sequence known durable when written
}

// Code implements wire.Coder.
func (m *manifest) Code(c *wire.Codec) {
	c.Version(1)
	wire.Uint(c, &m.checkpoint)
	wire.Uint(c, &m.generation)
	wire.Uint(c, &m.durable)
}

func checkpointFile(n uint64) string { return checkpointPrefix + strconv.FormatUint(n, 10) }

// writeFile replaces a file durably. The content comes in parts that follow each other.
func writeFile(f disk.FS, name string, content ...[]byte) error {
	tmp := name + temporarySuffix
	if err := f.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	file, err := f.Create(tmp)
	if err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	err = writeFrame(file, content)
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = f.Rename(tmp, name)
	}
	if err != nil {
		_ = f.Remove(tmp) // on a full disk it would hold the room that the journal needs
		return fmt.Errorf("replace %s: %w", name, err)
	}
	if err := f.SyncDir("."); err != nil {
		// Which of the two is there after a crash nobody knows: even without space this
		// is not to be tried again, so the cause is not passed on as one.
		return fmt.Errorf("replace %s: sync its directory: %v", name, err)
	}
	return nil
}

// writeFrame writes and syncs a framed file. A large one is synced chunk by chunk, so that the journal's writes never
// queue behind all of it.
func writeFrame(file disk.File, content wire.Pieces) error {
	const chunkBytes = 1 << 20
	size := content.Len()
	chunk := make([]byte, frameHeader, min(frameHeader+size, chunkBytes))
	binary.LittleEndian.PutUint32(chunk, frameMagic)
	binary.LittleEndian.PutUint32(chunk[8:], uint32(size))
	sum := crc32.Checksum(chunk[8:], crcTable)
	for _, part := range content {
		sum = crc32.Update(sum, crcTable, part)
	}
	binary.LittleEndian.PutUint32(chunk[4:], sum)

	var position int64
	flush := func() error {
		if _, err := file.WriteAt(chunk, position); err != nil {
			return err
		}
		position += int64(len(chunk))
		chunk = chunk[:0]
		return file.Sync()
	}
	for _, part := range content {
		for len(part) > 0 {
			if len(chunk) == chunkBytes {
				if err := flush(); err != nil {
					return err
				}
			}
			n := min(len(part), chunkBytes-len(chunk))
			chunk = append(chunk, part[:n]...)
			part = part[n:]
		}
	}
	return flush()
}

// readFile returns a file's content, nil if there is none.
func readFile(f disk.FS, name string) ([]byte, error) {
	file, err := f.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	refuse := func(cause string) error {
		return &record.Refused{File: name, Cause: cause, Advice: wipeAdvice}
	}
	read := func(b []byte) error {
		err := readWhole(file, b)
		if errors.Is(err, disk.ErrUnreadable) {
			return refuse(err.Error())
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		return nil
	}
	// Its length is believed, and memory taken for it, only if the file says the same.
	head := make([]byte, min(size, frameHeader))
	if err := read(head); err != nil {
		return nil, err
	}
	switch {
	case len(head) < frameHeader || binary.LittleEndian.Uint32(head) != frameMagic:
		return nil, refuse("is not a Tapedeck file")
	case binary.LittleEndian.Uint32(head[8:]) != uint32(size-frameHeader): // a checkpoint can exceed 4 GiB
		return nil, refuse("does not match the length in its header")
	}
	frame := make([]byte, size)
	if err := read(frame); err != nil {
		return nil, err
	}
	if crc32.Checksum(frame[8:], crcTable) != binary.LittleEndian.Uint32(frame[4:]) {
		return nil, refuse("does not match its checksum")
	}
	return frame[frameHeader:], nil
}

// readWhole fills b from a file's beginning.
func readWhole(file disk.File, b []byte) error {
	if n, err := file.ReadAt(b, 0); err != nil && !(errors.Is(err, io.EOF) && n == len(b)) {
		return err
	}
	return nil
}

// Open recovers the data folder: identity (the boot counter is raised and
// fsynced), manifest, journal, segments. A damaged folder is refused with
// *record.Refused, which says where and what to do. Damaged segments are repaired after
// the start.
//
// A start that finds no space on the disk fails with what to do, and an error
// that wraps disk.ErrNoSpace.
func Open(cfg Config) (*Host, error) {
	cfg.Core.ObjectStore = cfg.ObjectStore != nil
	cfg.Core.CheckpointInPieces = true
	cfg.FS = segment.GuardRootSync(cfg.FS)
	h, err := open(cfg)
	return h, advised(err)
}

func open(cfg Config) (*Host, error) {
	cfg.Core = cfg.Core.WithDefaults()
	h := &Host{cfg: cfg, stores: map[model.GroupID]*store{}, repairsBatches: true}
	if err := h.identify(); err != nil {
		return nil, err
	}
	h.ids = uint64(h.manifest.self.Disk) ^ h.manifest.self.Boot*0xd6e8feb86659fd93
	h.recover.Incarnation, h.recover.Version = h.manifest.self, h.identity.version
	if err := h.readManifest(); err != nil {
		return nil, err
	}
	mark := record.Mark{Sequence: h.manifest.durable}
	log, records, err := record.OpenChecked(cfg.Journal, h.manifest.generation, mark, h.nextID(), h.recoverTail)
	if err != nil {
		return nil, inJournal(err)
	}
	h.log = log
	h.recover.Generation, h.recover.Sequence = log.Generation(), log.Durable()
	if err = h.take(records); err == nil {
		err = h.openStores()
	}
	if err == nil && h.manifest.checkpoint == 0 {
		err = h.sweepCheckpoints()
	}
	if err == nil {
		h.recover.LostNodes, err = takeRecoveryRequest(cfg.FS)
	}
	if err != nil {
		_ = h.Close() // the first error is the one that counts
		return nil, err
	}
	h.recover.Scrub = readScrubPosition(cfg.FS, ScrubFile)
	h.recover.Damage = readScrubPosition(cfg.FS, DamageFile)
	h.shard = core.New(cfg.Core)
	return h, nil
}

// take keeps the journal's records for the core.
func (h *Host) take(records []record.Record) error {
	h.named = map[model.GroupID]map[string]uint64{}
	removed := map[uint64]int{}
	for i := range records {
		if records[i].Type == uint8(core.RecordDrop) {
			removed[records[i].Group] = i
		}
	}
	for i := range records {
		r := &records[i]
		if _, err := compat.RecordFlags.Since(uint32(r.Flags)); err != nil {
			return record.Newer(journalDir, 0, err)
		}
		payload, err := h.whole(r, i < removed[r.Group])
		if err != nil {
			return err
		}
		h.recover.Records = append(h.recover.Records, core.JournalRecord{Type: core.RecordType(r.Type),
			Group: model.GroupID(r.Group), Index: r.Index, Term: r.Term, Payload: wire.Pieces{payload}})
	}
	return nil
}

// inJournal names the journal's files as the data folder does.
func inJournal(err error) error {
	var r *record.Refused
	if !errors.As(err, &r) || r.File == journalDir {
		return err
	}
	in := *r
	in.File = journalDir + "/" + r.File
	return &in
}

func (h *Host) identify() error {
	var id identity
	content, err := readFile(h.cfg.FS, IdentityFile)
	if err != nil {
		return err
	}
	if content == nil {
		if err := h.mustBeEmpty(); err != nil {
			return err
		}
		id.Disk, id.node = h.cfg.NewDisk, h.cfg.Core.Self
	} else if err := decodeIdentity(content, &id, h.cfg.Core.MaxVersion); err != nil {
		return err
	}
	if id.refused != "" {
		return refusal(id.refused)
	}
	if id.node != h.cfg.Core.Self {
		return &record.Refused{File: IdentityFile, Cause: fmt.Sprintf("this data directory belongs to node %s, not %s",
			id.node, h.cfg.Core.Self), Foreign: true, Advice: "the directory is intact and nothing was changed: " +
			"check --id and --data"}
	}
	if err := h.checkConflict(); err != nil {
		return err
	}
	if err := h.letGoAtStart(); err != nil {
		return err
	}
	id.Boot = id.NextBoot(h.cfg.Random)
	h.identity, h.manifest.self = id, id.Incarnation
	return writeFile(h.cfg.FS, IdentityFile, wire.Encode(&id))
}

// checkFounded holds what was loaded to what the identity knows.
func (h *Host) checkFounded(loaded *core.Loaded) error {
	switch {
	case loaded.Founded() == h.identity.founded:
		return nil
	case h.identity.founded:
		return &record.Refused{File: journalDir, Cause: "has no cluster state, " +
			"although " + IdentityFile + " shows that the node joined a cluster: files were removed", Advice: wipeAdvice}
	}
	return h.setFounded() // a crash came between the two
}

func (h *Host) setFounded() error {
	h.identity.founded = true
	return writeFile(h.cfg.FS, IdentityFile, wire.Encode(&h.identity))
}

// holdsData says that something of this name in a data folder is what a node knows.
func holdsData(name string) bool {
	return name == manifestFile || name == segmentsDir || name == journalDir || strings.HasPrefix(name, checkpointPrefix)
}

// FolderKind says what a folder is that a node is to be started on.
type FolderKind uint8

// Kinds of folders.
const (
	EmptyFolder   FolderKind = iota // nothing, or only what is nobody's data
	NodeFolder                      // a node's, maybe a damaged one
	ForeignFolder                   // something else is in it, and nothing of a node
)

// KindOf tells a folder's kind by the names of what is in it. foreign is the first
// name that is no node's.
func KindOf(names []string) (kind FolderKind, foreign string) {
	for _, name := range names {
		plain := strings.TrimSuffix(name, temporarySuffix)
		switch {
		case plain == IdentityFile, holdsData(name):
			return NodeFolder, ""
		case name == mountDir, name == awsDir, plain == reserveFile, name == ScrubFile, plain == OpenSegmentsFile,
			name == DamageFile, IsAside(name):
		case foreign == "":
			kind, foreign = ForeignFolder, name
		}
	}
	return kind, foreign
}

// mustBeEmpty refuses a folder that lost its identity but not its data: to take
// it for a new one would forget what it promised.
func (h *Host) mustBeEmpty() error {
	files, err := h.cfg.FS.ReadDir(".")
	if err != nil {
		return fmt.Errorf("list the data directory: %w", err)
	}
	for _, f := range files {
		name := f.Name()
		if holdsData(name) {
			return &record.Refused{File: IdentityFile, Cause: "is missing, but the directory contains " + name,
				Advice: wipeAdvice}
		}
	}
	return nil
}

func (h *Host) readManifest() error {
	content, err := readFile(h.cfg.FS, manifestFile)
	if err != nil {
		return err
	}
	if content == nil {
		return nil // lost, maybe: the journal tells, and until then no checkpoint goes
	}
	if err := wire.Decode(content, &h.manifest); err != nil {
		return undecodable(manifestFile, err, unreadableAdvice)
	}
	if err := h.readCheckpoint(); err != nil {
		return err
	}
	return h.sweepCheckpoints()
}

// readCheckpoint reads the one that the manifest names.
func (h *Host) readCheckpoint() (err error) {
	if h.manifest.checkpoint == 0 {
		return nil
	}
	name := checkpointFile(h.manifest.checkpoint)
	if h.recover.Checkpoint, err = readFile(h.cfg.FS, name); err != nil {
		return err
	}
	if h.recover.Checkpoint == nil {
		return &record.Refused{File: name, Cause: "is missing, though " + manifestFile + " names it",
			Advice: wipeAdvice}
	}
	return nil
}

// sweepCheckpoints removes those that the manifest does not name: a crash came
// before the manifest that would have, or before the old one was removed.
func (h *Host) sweepCheckpoints() error {
	files, err := h.cfg.FS.ReadDir(".")
	if err != nil {
		return fmt.Errorf("look for old checkpoints: %w", err)
	}
	for _, f := range files {
		name := f.Name()
		if !strings.HasPrefix(name, checkpointPrefix) || name == checkpointFile(h.manifest.checkpoint) {
			continue
		}
		if err := h.cfg.FS.Remove(name); err != nil {
			return fmt.Errorf("remove an old checkpoint: %w", err)
		}
	}
	return nil
}

// openStores opens each partition's segments, cut to what the checkpoint and the
// journal account for, and removes those of partitions that are no more.
func (h *Host) openStores() error {
	loaded, marks, err := h.recover.Load(h.cfg.Core.Self, h.cfg.Core.Limits)
	if err != nil {
		return undecodable(journalDir, err, wipeAdvice)
	}
	if err := h.checkFounded(loaded); err != nil {
		return err
	}
	h.recover.Loaded = loaded
	if err := h.cfg.FS.MkdirAll(segmentsDir); err != nil {
		return fmt.Errorf("create the segments directory: %w", err)
	}
	if err := h.recoverStores(loaded, marks); err != nil {
		return err
	}
	h.named = nil
	dirs, err := h.cfg.FS.ReadDir(segmentsDir)
	if err != nil {
		return fmt.Errorf("list the segments: %w", err)
	}
	for _, d := range dirs {
		g, err := strconv.ParseUint(d.Name(), 10, 64)
		if err != nil || h.stores[model.GroupID(g)] != nil {
			continue
		}
		s, err := segment.Open(h.cfg.FS, segmentsDir+"/"+d.Name(), 0, 0, nil)
		if err == nil {
			err = s.Remove()
		}
		if err != nil {
			return fmt.Errorf("remove the segments of deleted group %d: %w", g, err)
		}
	}
	return nil
}

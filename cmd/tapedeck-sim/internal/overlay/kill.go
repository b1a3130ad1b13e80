package overlay

import _ "embed" // for killSource

//go:embed kill.go.txt
var killSource string

// holdDeclarations gives a package the runtime's list of held resources.
const holdDeclarations = `
//go:linkname replayHold runtime.replayHold
func replayHold(key any, release func(key any))

//go:linkname replayDrop runtime.replayDrop
func replayDrop(key any)
`

// bindDeclarations gives a package replayBind, which keeps a callback in the process that has registered it.
const bindDeclarations = `
//go:linkname replayCurrentProcess runtime.replayCurrentProcess
func replayCurrentProcess() unsafe.Pointer

//go:linkname replayJoinProcess runtime.replayJoinProcess
func replayJoinProcess(process unsafe.Pointer) bool

func replayBind(f func()) func() {
	process := replayCurrentProcess()
	return func() {
		if replayJoinProcess(process) {
			f()
		}
	}
}
`

// killEdits connect the standard library to kill.go.txt.
var killEdits = []edit{
	// The goroutines and callbacks of a process.
	{"runtime/runtime2.go", "replayRandom uint64", "$0; replayProcess *replayProcess; replayRemoved bool"},
	{"runtime/proc.go", "newg.bubble = callergp.bubble", "$0; newg.replayProcess = callergp.replayProcess"},
	{"runtime/proc.go", "gp.labels = nil", "$0; gp.replayProcess = nil"},
	{"runtime/synctest.go", "replayStart(gp)", "$0; if replayOwns(gp) { replaySetHooks() }"},
	{"time/sleep.go", "goFunc, f, nil)", "goFunc, replayBind(f), nil)"},
	{"time/sleep.go", "", bindDeclarations},
	{"context/context.go", "\npackage context", `$0; import "unsafe"`},
	{"context/context.go", "\t\tf: f,", "\t\tf: replayBind(f),"},
	{"context/context.go", "", bindDeclarations},

	// Nothing wakes a removed goroutine, and it neither takes a value from a channel nor gives one.
	{"runtime/proc.go", "func ready(gp *g, traceskip int, next bool) {", "$0 if gp.replayRemoved { return }"},
	{"runtime/chan.go", "// if a goroutine was put on this queue because of a",
		"if sgp.g.replayRemoved { continue } $0"},

	// Mutexes.
	{"sync/runtime.go", "", holdDeclarations},
	{"sync/mutex.go", "\tm.mu.Lock()", "$0; replayHold(m, replayUnlock)"},
	{"sync/mutex.go", "\tm.mu.Unlock()", "replayDrop(m); $0"},
	{"sync/mutex.go", "return m.mu.TryLock()",
		"if !m.mu.TryLock() { return false }; replayHold(m, replayUnlock); return true"},
	{"sync/rwmutex.go", "func (rw *RWMutex) RLock() {", "$0 defer replayHold(rw, replayRUnlock);"},
	{"sync/rwmutex.go", "func (rw *RWMutex) RUnlock() {", "$0 replayDrop(rw)"},
	{"sync/rwmutex.go", "\trw.w.Lock()", "replayYield(); rw.w.mu.Lock(); defer replayHold(rw, replayUnlock)"},
	{"sync/rwmutex.go", "if !rw.w.TryLock() {", "if !rw.w.mu.TryLock() {"},
	{"sync/rwmutex.go", "func (rw *RWMutex) TryLock() bool {",
		"func (rw *RWMutex) TryLock() (ok bool) { defer func() { if ok { replayHold(rw, replayUnlock) } }()"},
	{"sync/rwmutex.go", "func (rw *RWMutex) TryRLock() bool {",
		"func (rw *RWMutex) TryRLock() (ok bool) { defer func() { if ok { replayHold(rw, replayRUnlock) } }()"},
	{"sync/rwmutex.go", "func (rw *RWMutex) Unlock() {", "$0 replayDrop(rw)"},
	{"sync/rwmutex.go", "", `
func replayUnlock(lock any)  { lock.(Locker).Unlock() }
func replayRUnlock(lock any) { lock.(*RWMutex).RUnlock() }
`},

	// The connections of a sql.DB that outlives the process.
	{"database/sql/sql.go", "go tx.awaitDone()", "$0; replayHold(tx, replayRelease)"},
	{"database/sql/sql.go", "func (tx *Tx) close(err error) {", "$0 replayDrop(tx)"},
	{"database/sql/sql.go", "func (rs *Rows) initContextClose(ctx, txctx context.Context) {",
		"$0 replayHold(rs, replayRelease)"},
	{"database/sql/sql.go", "func (rs *Rows) close(err error) error {", "$0 replayDrop(rs)"},
	{"database/sql/sql.go", "rs.closemuScanHold = true", "$0; replayDrop(&rs.closemu)"}, // Rows.Close unlocks it
	{"database/sql/sql.go", "\t\tdc: dc,\n\t}\n\treturn conn, nil",
		"\t\tdc: dc,\n\t}\n\treplayHold(conn, replayRelease); return conn, nil"},
	{"database/sql/sql.go", "func (c *Conn) close(err error) error {", "$0 replayDrop(c)"},
	{"database/sql/sql.go", "waitStart := time.Now()",
		"$0; replayHold(req, func(any) { db.replayWithdraw(req, delHandle) }); defer replayDrop(req)"},
	{"database/sql/closemu.go", "func (m *closingMutex) RLock() {", "$0 defer replayHold(m, replayRelease)"},
	{"database/sql/closemu.go", "func (m *closingMutex) RUnlock() {", "$0 replayDrop(m)"},
	{"database/sql/sql.go", "", holdDeclarations + `
func replayRelease(key any) {
	switch held := key.(type) {
	case *Tx:
		held.Rollback()
	case *closingMutex:
		held.RUnlock()
	case io.Closer:
		held.Close()
	}
}

// replayWithdraw ends the wait for a connection.
func (db *DB) replayWithdraw(req chan connRequest, handle connRequestDelHandle) {
	replayDrop(req)
	db.mu.Lock()
	db.connRequests.Delete(handle)
	db.mu.Unlock()
	select {
	case given := <-req:
		if given.conn != nil {
			db.putConn(given.conn, given.err, false)
		}
	default:
	}
}
`},
}

package overlay

import (
	_ "embed" // for runtimeSource
	"strings"
)

//go:embed replay.go.txt
var runtimeSource string

// Texts in the output of a binary.
const (
	// CurrentMarker is in the stack trace of the goroutine whose turn it is.
	CurrentMarker = ", has the turn"
	// FailureMarker is a line after each message that fails a test. It tells t.Error from t.Log.
	FailureMarker = "=== FAILURE"
)

// edit changes a file below GOROOT/src. In replacement, $0 stands for text. No edit adds a line,
// except at the end of a file, so stack traces match the installed source.
type edit struct {
	file string
	// text must occur exactly once. If it is empty, the replacement is appended.
	text, replacement string
}

// pick goes before and after the other run queues, so that neither side can starve the other.
const pick = "if gp := replayPick(); gp != nil { return gp, false, false }"

var edits = []edit{
	// Random numbers: hash keys, map order, math/rand, crypto/rand, select and simultaneous timers.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "*seed = [32]byte{1}; $0"},
	{"runtime/rand.go", "func rand() uint64 {", "$0 if true { return replayRand() }"},
	{"runtime/rand.go", "mp.chacha8.Init64(seed)", "$0; if true { mp.cheaprand = 1; return }"},
	{"runtime/runtime2.go", "bubble  *synctestBubble", "$0; replayRandom uint64"},
	{"runtime/proc.go", "newg.bubble = callergp.bubble", "$0; newg.replayRandom = replayNext(&callergp.replayRandom)"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "randn(uint32(norder + 1))"},
	// A select starts its timers in the order of their addresses, so the tie-breaker is drawn earlier.
	{"runtime/time.go", "t.rand = cheaprand()", ""},
	{"runtime/time.go", "lockInit(&t.mu, lockRankTimer)", "$0; t.rand = uint32(rand())"},
	{"crypto/internal/sysrand/rand.go", "\npackage sysrand", `$0; import "math/rand/v2"`},
	{"crypto/internal/sysrand/rand.go", "func Read(b []byte) {",
		"$0 if true { for i := range b { b[i] = byte(rand.Uint64()) }; return }"},

	// Scheduling.
	{"runtime/synctest.go", "gp.bubble = bubble\n\tdefer func() {",
		"gp.bubble = bubble; replayStart(gp)\n\tdefer func() { replayStop(gp)"},
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "$0 if replayEnqueue(gp) { return }"},
	{"runtime/proc.go", "if pp.schedtick%61 == 0 && ", "if pp.schedtick%61 != 0 { " + pick + " }; $0"},
	{"runtime/proc.go", "// Poll network.\n", pick + "\n"},
	{"runtime/proc.go", "func park_m(gp *g) {", "$0 replayPark(gp)"},
	{"runtime/proc.go", "execute(gp, true) // Schedule it back", "replayResume(gp); $0"},
	{"runtime/proc.go", "func goyield_m(gp *g) {", "$0 if replayOwns(gp) { replayRelease(gp) }"},
	{"runtime/proc.go", "func goexit0(gp *g) {", "$0 replayRelease(gp)"},
	{"runtime/proc.go", "func Gosched() {", "$0 if replayCanYield() { goyield(); return }"},
	{"runtime/coro.go", "setGNoWB(&mp.curg, gnext)", "if replayOwns(gnext) { replay.current.set(gnext) }; $0"},
	{"runtime/traceback.go", `print(", synctest bubble ", bubble.id)`,
		`$0; if gp == replay.current.ptr() { print("` + CurrentMarker + `") }`},

	{"testing/testing.go", "func (c *common) Fail() {", `$0 if c.parent == nil { println("` + FailureMarker + `") }`},

	// Points at which a goroutine may lose its turn.
	{"runtime/chan.go", "block bool, callerpc uintptr) bool {", "$0 replayYield()"},
	{"runtime/chan.go", "block bool) (selected, received bool) {", "$0 replayYield()"},
	{"runtime/select.go", "nsends, nrecvs int, block bool) (int, bool) {", "$0 replayYield()"},
	{"sync/mutex.go", "func (m *Mutex) Lock() {", "$0 replayYield()"},
	{"sync/rwmutex.go", "func (rw *RWMutex) RLock() {", "$0 replayYield()"},
	{"sync/runtime.go", "", "\n//go:linkname replayYield\nfunc replayYield()\n"},

	// Mutexes measure starvation in virtual time, which also passes while goroutines wait for them.
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "$0 if b := getg().bubble; b != nil { return b.now }"},
	{"runtime/runtime2.go", "func (w waitReason) isIdleInSynctest() bool {",
		"$0 if replay.bubble != 0 && w.isMutexWait() { return true }"},

	// Garbage collection must not show in pools, in weak pointers or in the order of maps; see also hashCalls.
	{"sync/pool.go", "runtime_registerPoolCleanup(poolCleanup)", ""},
	{"runtime/mheap.go", "return unsafe.Pointer(getOrAddWeakHandle(p))", "replayKeep(p); $0"},
	{"runtime/mheap.go", "case _KindSpecialBubble:", "case _KindSpecialBubble, replayKindIdentity:"},
	{mapsPackage + "/runtime.go", "", `
//go:linkname replayHash
func replayHash(t *abi.Type, key unsafe.Pointer, seed uintptr) uintptr

func hashKey(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	if typ.Key.Pointers() && typ.Key.Kind() != abi.String {
		return replayHash(typ.Key, key, seed)
	}
	return typ.Hasher(key, seed)
}

func hashWord[T uint32 | uint64](typ *abi.MapType, key T, seed uintptr) uintptr {
	return hashKey(typ, abi.NoEscape(unsafe.Pointer(&key)), seed)
}
`},
}

const mapsPackage = "internal/runtime/maps"

// hashCalls redirects all hashing in mapsPackage. Keys of one word are hashed without typ.Hasher.
var hashCalls = strings.NewReplacer("typ.Hasher(", "hashKey(typ, ",
	"hash = memHash32AES(", "hash = hashWord(typ, ", "hash = memHash32Fallback(", "hash = hashWord(typ, ",
	"hash = memHash64AES(", "hash = hashWord(typ, ", "hash = memHash64Fallback(", "hash = hashWord(typ, ")

package main

import _ "embed"

var (
	//go:embed runtime.go.txt
	runtimeAddition []byte
	//go:embed maps.go.txt
	mapsAddition []byte
)

// A rule replaces a text in a file. The text must occur once, or at least once if all is set.
type rule struct {
	file, old, new string
	all            bool
}

func replace(file, old, with string) rule { return rule{file: file, old: old, new: with} }

// after inserts code behind a text, on the same line, so that every line keeps its number.
func after(file, text, code string) rule { return replace(file, text, text+" "+code+";") }

func hashKeys(file string) rule {
	return rule{file: "internal/runtime/maps/" + file, old: "typ.Hasher(", new: "hashKey(typ, ", all: true}
}

// goRules change Go's own source. Their paths are relative to GOROOT/src.
var goRules = []rule{
	after("runtime/proc.go", "\tgoenvs()", "; seededInit()"),

	// The seed decides which goroutine runs next, and a goroutine runs until it blocks or yields.
	after("runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "if seededPut(gp) { return }"),
	after("runtime/proc.go", "func globrunqput(gp *g) {", "if seededPut(gp) { return }"),
	after("runtime/proc.go", "func runqempty(pp *p) bool {", "if seeded.count > 0 { return false }"),
	replace("runtime/proc.go", "\t// Poll network.\n",
		"\tif seeded.count > 0 { return seededGet(), false, false }\n"),
	after("runtime/proc.go", "func retake(now int64) uint32 {", "if seeded.on { return 0 }"),
	after("runtime/synctest.go", "\tfor {\n\t\tunlock(&bubble.mu)", "; seededStep(gp)"),
	// A sync.Mutex would change its order of waiters after a millisecond of real time.
	after("runtime/sema.go", "func internal_sync_nanotime() int64 {", "if seeded.on { return 1 }"),

	// The seed decides math/rand, the seeds and the order of maps, select, and the order of equal timers.
	after("runtime/rand.go", "func rand() uint64 {", "if seeded.on { return seededCurrent().next() }"),
	replace("runtime/rand.go", "mp.cheaprand = rand()", "mp.cheaprand = bootstrapRand()"),
	replace("runtime/select.go", "cheaprandn(", "randn("),
	// A select would start its timers in the order of their channels' addresses.
	replace("runtime/select.go", "\tblockTimerChan(c)", ""),
	replace("runtime/select.go", "\t// wait for someone to wake us up",
		"\tfor _, i := range pollorder { if c := scases[i].c; c.timer != nil { blockTimerChan(c) } }"),
	replace("runtime/time.go", "t.rand = cheaprand()", "t.rand = rand32()"),
	replace("runtime/alg.go", "hashkey[i] = uintptr(bootstrapRand())", "hashkey[i] = uintptr(seeded.outside.next())"),
	replace("runtime/alg.go", "\tkey[i] = bootstrapRand()", "\tkey[i] = seeded.outside.next()"),
	hashKeys("map.go"),
	hashKeys("table.go"),
	hashKeys("runtime.go"),
	hashKeys("runtime_fast32.go"),
	hashKeys("runtime_fast64.go"),

	// Packages note the time at which the process starts, and ids hold its pid and its host's name.
	replace("runtime/time.go", "\t}\n\treturn time_now()\n}\n\n//go:linkname time_runtimeNano",
		"\t}\n\tif seeded.on { return seededEpoch, 0, nanotime() }; return time_now()\n}\n\n"+
			"//go:linkname time_runtimeNano"),
	after("os/exec.go", "func Getpid() int {", `if Getenv("GOSEED") != "" { return 1000 }`),
	after("os/sys.go", "func Hostname() (name string, err error) {",
		`if Getenv("GOSEED") != "" { return "clustersim", nil }`),

	// A process that reaches its limit of processor time ends with all its stacks.
	replace("runtime/sigtab_linux_generic.go", `{_SigNotify, "SIGXCPU`, `{_SigNotify + _SigThrow, "SIGXCPU`),
	replace("runtime/signal_darwin.go", `{_SigNotify, "SIGXCPU`, `{_SigNotify + _SigThrow, "SIGXCPU`),
}

// moduleRules change this module. Their paths are relative to its root.
var moduleRules = []rule{
	replace("tests/sim/clustersim/child_test.go", "const overlaid = false", "const overlaid = true"),
	// The whole simulation would wait for a thread of low priority on a busy machine.
	after("remoting/sock_linux.go", "func LowerPriority() {", "if true { return }"),
}

// simsyncUsers holds the files and folders that import package simsync in place of sync, so that
// virtual time passes while the holder of a lock waits for a disk that hangs.
var simsyncUsers = []string{
	"broker", "store",
	"conf/editor.go",
}

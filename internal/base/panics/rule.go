package panics

import (
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

//go:generate go run ../../../scripts/gen/lockers ../../..

// Go does not record which locks a goroutine holds, and a lock that did would slow every send. So the
// rule goes by the stack, and by a generated list of the functions that take a lock. It errs towards
// ending the process: such a function counts also before it has taken its lock, and after it has released it.

const (
	modulePrefix = "github.com/castor-mq/castor/"
	// maxFrames bounds the part of a stack that is examined.
	maxFrames = 1024
)

// logFolders hold the code that writes, replicates and derives from the CommitLog, as the root of store does.
var logFolders = []string{
	"store/commitlog", "store/index", "store/internal", "store/queue", "store/state",
	"broker/internal/replication/replica", "broker/internal/journal",
}

// frame is one call on a stack.
type frame struct {
	file     string // It is relative to the module, and empty for other code.
	function string // It lacks its package, as in (*Registry).Heartbeat.func1.
}

// endsProcess returns why the process cannot go on after a panic, or "". unwound are the calls that the
// panic has ended, beginning with the one in which it has happened.
func endsProcess(unwound []frame) (reason string) {
	own := slices.DeleteFunc(unwound, func(f frame) bool { return f.file == "" })
	// The log also calls the code of requests, such as their filters. A panic in that is not the log's.
	if len(own) > 0 && own[0].isInLog() {
		return "the log has panicked"
	}
	for _, f := range own {
		if f.takesLock() {
			return "the panic has ended " + f.function + ", which takes a lock"
		}
	}
	return ""
}

func (f frame) isInLog() bool {
	holds := func(folder string) bool { return strings.HasPrefix(f.file, folder+"/") }
	return path.Dir(f.file) == "store" || slices.ContainsFunc(logFolders, holds)
}

// takesLock looks the function up as the generator has named it. That does not tell the function literals
// of one declaration apart, because the compiler numbers them.
func (f frame) takesLock() bool {
	names := strings.Split(strings.ReplaceAll(f.function, "[...]", ""), ".")
	suffix := ""
	for _, name := range slices.Backward(names) {
		if isLiteral.MatchString(name) {
			suffix = ".func"
			continue
		}
		name, _, _ = strings.Cut(name, "-") // The body of a loop ends in -range1, and a method value in -fm.
		return slices.Contains(lockers[f.file], name+suffix)
	}
	return false
}

// isLiteral matches the part of a function's name that stands for a function literal.
var isLiteral = regexp.MustCompile(`^(func)?\d+(-|$)`)

// unwoundFrames returns the calls that a panic has ended, from the panic out to the catch that has recovered it.
func unwoundFrames() (list []frame) {
	counters := make([]uintptr, maxFrames)
	frames := runtime.CallersFrames(counters[:runtime.Callers(0, counters)])
	for more := true; more; {
		var f runtime.Frame
		switch f, more = frames.Next(); f.Function {
		case "runtime.gopanic": // What precedes it are deferred calls, which may have panicked again.
			list = list[:0]
		case modulePrefix + "internal/base/panics.catch":
			return list
		default:
			list = append(list, frameOf(f))
		}
	}
	return list
}

// frameOf finds the file by the function's package, because the path in f depends on how it was built.
func frameOf(f runtime.Frame) frame {
	name, isOwn := strings.CutPrefix(f.Function, modulePrefix)
	if !isOwn {
		return frame{}
	}
	folder, function, _ := strings.Cut(name, ".")
	return frame{path.Join(folder, path.Base(f.File)), function}
}

package clustersim

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/internal/chaos/workload"
)

// trace is the file with the events of a run and the logs of its servers. It is written line by line,
// so that it is there after a panic or a stall too. A run that passes removes it.
type trace struct{ *os.File }

func newTrace(seed uint64, top topology) trace {
	f, err := os.CreateTemp(os.Getenv("TRACES"), fmt.Sprintf("clustersim-%d-*.txt", seed))
	must(err)
	fmt.Fprintf(f, "seed %d: %v\n", seed, top)
	return trace{f}
}

func stamp(t time.Time) string { return t.UTC().Format(workload.TimeFormat) }

func (t trace) add(source, line string) {
	fmt.Fprintf(t, "%s %-3s %s\n", stamp(time.Now()), source, line)
}

// logger returns the logger of a process, which is silent once the process is dead.
func (s *sim) logger(p *process) *zap.Logger {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{
		MessageKey: "message", LevelKey: "level", NameKey: "name", ConsoleSeparator: " ",
		EncodeLevel: zapcore.CapitalLevelEncoder, EncodeDuration: zapcore.StringDurationEncoder,
	})
	enabled := zap.LevelEnablerFunc(func(level zapcore.Level) bool { return level >= zap.InfoLevel && !p.dead.Load() })
	text := zapcore.NewCore(encoder, zapcore.AddSync(logWriter{s, p}), enabled)
	return zap.New(zapcore.NewTee(text, &eventCore{LevelEnabler: enabled, sim: s, process: p}))
}

type logWriter struct {
	sim     *sim
	process *process
}

func (w logWriter) Write(data []byte) (int, error) {
	w.sim.trace.add(w.process.name, strings.TrimSpace(string(data)))
	return len(data), nil
}

// closeTrace completes the trace of a failed run with all symptoms, the files and the clients' history.
func (s *sim) closeTrace() {
	defer s.trace.Close()
	if len(s.failures) == 0 {
		must(os.Remove(s.trace.Name()))
		return
	}
	for what, cases := range s.failures {
		fmt.Fprintf(s.trace, "\n== %s\n%s\n", what, strings.Join(cases, "\n"))
	}
	for _, b := range s.brokers {
		fmt.Fprintf(s.trace, "\n== the files of %s\n%v\n", b, slices.Sorted(maps.Keys(b.disk.files())))
	}
	for _, w := range []*workload.Workload{s.work, s.neighbour} {
		if w != nil {
			fmt.Fprintln(s.trace, "\n== the history of a broker group's clients")
			w.Inspect(func(h *workload.History) { h.Print(s.trace) })
		}
	}
}

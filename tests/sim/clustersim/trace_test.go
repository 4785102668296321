package clustersim

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/app/chaos/workload"
)

// The trace is the output of a run's process: its events, the logs of its servers and the history of its
// clients. It is written line by line, so that it is there after a panic too.

func stamp(t time.Time) string { return t.UTC().Format(workload.TimeFormat) }

func trace(source, line string) { fmt.Printf("%s %-3s %s\n", stamp(time.Now()), source, line) }

// logger returns the logger of a process, which is silent once the process is dead.
func (s *sim) logger(p *process) *zap.Logger {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{
		MessageKey: "message", LevelKey: "level", NameKey: "name", ConsoleSeparator: " ",
		EncodeLevel: zapcore.CapitalLevelEncoder, EncodeDuration: zapcore.StringDurationEncoder,
	})
	enabled := zap.LevelEnablerFunc(func(level zapcore.Level) bool { return level >= zap.InfoLevel && !p.dead.Load() })
	text := zapcore.NewCore(encoder, zapcore.AddSync(logWriter{p}), enabled)
	return zap.New(zapcore.NewTee(text, &eventCore{LevelEnabler: enabled, sim: s, process: p}))
}

type logWriter struct{ process *process }

func (w logWriter) Write(data []byte) (int, error) {
	trace(w.process.name, strings.TrimSpace(string(data)))
	return len(data), nil
}

// finishTrace completes the trace with all symptoms, the files and the clients' history.
func (s *sim) finishTrace() {
	out := bufio.NewWriter(os.Stdout)
	for _, what := range slices.Sorted(maps.Keys(s.failures)) {
		fmt.Fprintf(out, "\n== %s\n%s\n", what, strings.Join(s.failures[what], "\n"))
	}
	for _, b := range s.brokers {
		fmt.Fprintf(out, "\n== the files of %s\n%v\n", b, slices.Sorted(maps.Keys(b.disk.files())))
	}
	for _, w := range []*workload.Workload{s.work, s.neighbour} {
		if w != nil {
			fmt.Fprintln(out, "\n== the history of a broker group's clients")
			w.Inspect(func(h *workload.History) { h.Print(out) })
		}
	}
	must(out.Flush())
}

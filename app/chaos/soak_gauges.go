package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

const (
	kiB = 1 << 10
	miB = 1 << 20

	metricsPortKey = "metricsPromExporterPort"
	startMetric    = "process_start_time_seconds"
	// maxSamples bounds the length of a series, whatever the duration of the run.
	maxSamples = 1800
	// recentCommitBytes is the size that the fingerprints of the last 65,536 commits reach after
	// hours of this load. Growth up to that bound is no leak.
	recentCommitBytes = 16 << 16
	// The load changes a topic about once a second, and each change takes historyEntryBytes of state.db
	// until the history has maxHistoryEntries. That growth is no leak either.
	historyEntryBytes = 600
	maxHistoryEntries = 16 << 10
	// A disk may be above the level at which sends are refused for fullDiskTime, as during a fault.
	fullDiskPercent = 90
	fullDiskTime    = 30 * time.Second
)

// gauge is a resource that must not grow. It is a metric of a broker, or the size of some files.
type gauge struct {
	name      string
	unit      float64
	allowance float64 // In units.
	metric    string
	files     func(entry string) bool // Selects among the entries of a store.
}

var brokerGauges = []gauge{
	{name: "heap, MiB", unit: miB, allowance: 4, metric: "go_memstats_heap_alloc_bytes"},
	{name: "RSS, MiB", unit: miB, allowance: 12, metric: "process_resident_memory_bytes"},
	{name: "descriptors", unit: 1, allowance: 8, metric: "process_open_fds"},
	{name: "goroutines", unit: 1, allowance: 8, metric: "go_goroutines"},
	{name: "projections, KiB", unit: kiB, allowance: 128, files: among("projections")},
	{name: "queues, index, KiB", unit: kiB, allowance: 512, files: among("consumequeue", "lmq.db", "index")},
	{name: "checkpoints, rest, KiB", unit: kiB, allowance: 128, files: func(entry string) bool {
		return !among("commitlog", "projections", "consumequeue", "lmq.db", "index", "ballast")(entry)
	}},
	{name: "disk, MiB", unit: miB, allowance: 2, files: func(string) bool { return true }},
}

var bucketGauge = gauge{name: "objects, MiB", unit: miB, allowance: 128}

func among(names ...string) func(string) bool {
	return func(entry string) bool { return slices.Contains(names, entry) }
}

type seriesKey struct{ owner, gauge string }

// sampler records the resources of the brokers and the size of the bucket. It is for one goroutine.
type sampler struct {
	brokers   []*process
	bucket    string
	series    map[seriesKey][]sample
	lastError error                    // That of the last scrape that failed.
	roomAt    map[string]time.Duration // By broker, when its disk last had room for sends.

	bucketPeak float64
	expired    bool // The bucket has shrunk by several segments.
}

func newSampler(brokers []*process, bucket string) *sampler {
	return &sampler{
		brokers: brokers, bucket: bucket, series: map[seriesKey][]sample{}, roomAt: map[string]time.Duration{},
	}
}

func (s *sampler) record(owner string, g gauge, at time.Duration, life int64, value float64) {
	key := seriesKey{owner, g.name}
	s.series[key] = append(s.series[key], sample{at, life, value / g.unit})
}

// sample reads every gauge once. It returns an error if a disk stays full.
func (s *sampler) sample(ctx context.Context, at time.Duration) (err error) {
	for _, p := range s.brokers {
		s.sampleMetrics(ctx, p, at)
		err = errors.Join(err, s.sampleFiles(p, at))
	}
	size := allocated(s.bucket)
	s.record("bucket", bucketGauge, at, 0, size)
	s.bucketPeak = max(s.bucketPeak, size)
	s.expired = s.expired || size < s.bucketPeak-4*soakSegmentBytes
	return err
}

func (s *sampler) sampleMetrics(ctx context.Context, p *process, at time.Duration) {
	if !p.responsive.Load() {
		return
	}
	values, err := scrape(ctx, net.JoinHostPort(loopback, p.keys[metricsPortKey]))
	if err != nil {
		s.lastError = err
		return
	}
	for _, g := range brokerGauges {
		if value, ok := values[g.metric]; ok {
			s.record(p.name, g, at, int64(values[startMetric]), value)
		}
	}
}

// sampleFiles gives all samples the same life, because files outlast their process.
func (s *sampler) sampleFiles(p *process, at time.Duration) error {
	entries, err := os.ReadDir(p.storeDir())
	if err != nil {
		return err
	}
	sizes := map[string]float64{}
	used := 0.0
	for _, entry := range entries {
		sizes[entry.Name()] = allocated(filepath.Join(p.storeDir(), entry.Name()))
		used += sizes[entry.Name()]
	}
	sizes["projections"] -= min(allocated(filepath.Join(p.storeDir(), "projections", "transactions")), recentCommitBytes)
	sizes["state.db"] -= min(sizes["state.db"], historyEntryBytes*min(at.Seconds(), maxHistoryEntries))
	for _, g := range brokerGauges {
		if g.files == nil {
			continue
		}
		sum := 0.0
		for name, size := range sizes {
			if g.files(name) {
				sum += size
			}
		}
		s.record(p.name, g, at, 0, sum)
	}
	if used*100 <= fullDiskPercent*float64(p.diskBytes) || sizes["ballast"] > 0 {
		s.roomAt[p.name] = at
	} else if at-s.roomAt[p.name] > fullDiskTime {
		return fmt.Errorf("the disk of %s has been above %d %% for %v", p.name, fullDiskPercent, fullDiskTime)
	}
	return nil
}

// allocated returns the space that the files under a path take. It skips those that vanish.
func allocated(root string) (bytes float64) {
	_ = filepath.Walk(root, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			bytes += 512 * float64(info.Sys().(*syscall.Stat_t).Blocks)
		}
		return nil
	})
	return bytes
}

// localStart returns the log offset of a broker's first local segment, or zero if it has none.
func (p *process) localStart() int64 {
	entries, _ := os.ReadDir(filepath.Join(p.storeDir(), "commitlog"))
	for _, entry := range entries {
		if base, err := strconv.ParseInt(entry.Name(), 10, 64); err == nil {
			return base
		}
	}
	return 0
}

// scrape returns the gauges of a server's runtime and process.
func scrape(ctx context.Context, addr string) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	values := map[string]float64{}
	for name, family := range families {
		ofProcess := strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_")
		if ofProcess && len(family.GetMetric()) > 0 {
			values[name] = family.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return values, err
}

// report prints the slopes, and returns an error for each gauge that grows or was never read.
func (s *sampler) report(out io.Writer, rule growthRule) (err error) {
	const format = "%-9s %-23s %9s %9s %10s %10s  %s\n"
	printf(out, "\n"+format, "", "", "judged", "level", "per hour", "limit", "")
	row := func(owner string, g gauge) {
		series := s.series[seriesKey{owner, g.name}]
		t := rule.judge(series, g.allowance)
		note := ""
		switch {
		case len(series) == 0:
			note = "NEVER READ"
			err = errors.Join(err, fmt.Errorf(
				"cannot check for leaks: the metric of %s (%s) was never read; last error: %v",
				owner, g.name, s.lastError))
		case t.span == 0:
			note = "not judged: too few samples after a warm-up"
		case t.grows:
			note = "GROWS"
			err = errors.Join(err, fmt.Errorf("possible leak: %s (%s) grows by %.1f per hour",
				owner, g.name, t.perHour))
		case t.perHour > t.limit:
			note = "rises and falls"
		}
		if t.span == 0 {
			printf(out, format, owner, g.name, "-", "-", "-", "-", note)
			return
		}
		printf(out, format, owner, g.name, t.span.Round(time.Second), fmt.Sprintf("%.1f", t.level),
			fmt.Sprintf("%+.1f", t.perHour), fmt.Sprintf("%.1f", t.limit), note)
	}
	for _, p := range s.brokers {
		for _, g := range brokerGauges {
			row(p.name, g)
		}
	}
	row("bucket", bucketGauge)
	return err
}

// writeSamples saves all series as tab-separated values.
func (s *sampler) writeSamples(path string) error {
	var lines []string
	for key, series := range s.series {
		for _, x := range series {
			lines = append(lines, fmt.Sprintf("%s\t%s\t%08.1f\t%.1f\n", key.owner, key.gauge, x.at.Seconds(), x.value))
		}
	}
	slices.Sort(lines)
	return os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600)
}

package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/base/clock"
)

const (
	leastSoakTime = time.Minute
	// maxOvertime is the time that a slow run gets to reach what soak.missing asks for.
	maxOvertime = 10 * time.Minute

	soakSegmentBytes = 512 * kiB
	soakDiskBytes    = 24 * miB
	wipedDiskBytes   = 20 * miB
	// turnBytes is more than the log that a disk holds when retention deletes by force.
	turnBytes = soakDiskBytes * 2 / 3
)

var soakKeys = map[string]string{
	"mappedFileSizeCommitLog":     strconv.Itoa(soakSegmentBytes),
	"mappedFileSizeConsumeQueue":  "4000",
	"maxHashSlotNum":              "1000",
	"maxIndexNum":                 "4000",
	"cleanFileForciblyEnable":     "true",
	"diskMaxUsedSpaceRatio":       "55",
	"diskSpaceCleanForciblyRatio": "65",
	"diskSpaceWarningLevelRatio":  strconv.Itoa(fullDiskPercent),
	"coldStorePath":               "../bucket",
	"coldStoreReservedTime":       fmt.Sprint(coldRetention.Hours()),
	"coldStoreCacheSize":          "1048576",
	"compactionScheduleInternal":  "10000",
	"metricsExporterType":         "PROM",
}

// soak is one long run of every kind of message on small disks, with faults.
//
// The goroutine of run owns the processes and sweeps the history. That of measure samples the resources.
type soak struct {
	out      io.Writer
	duration time.Duration
	begin    time.Time
	cluster  *cluster
	load     *load
	clients  *clients
	history  history
	ageing   ageing
	sampler  *sampler // It belongs to measure until the workers have ended.

	fail    context.CancelCauseFunc
	workers sync.WaitGroup
	expired atomic.Bool

	mu       sync.Mutex
	failures map[string]int   // Failed requests, by response code.
	early    map[string][]int // By flow, the messages that a step of the clocks has made early.
}

func isSet(fs *flag.FlagSet, name string) (set bool) {
	fs.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

func soakMain(
	ctx context.Context, fs *flag.FlagSet, args []string, duration time.Duration, o clusterOptions, out io.Writer,
) (err error) {
	fs.Visit(func(f *flag.Flag) {
		if !slices.Contains([]string{"soak", "dir", "set"}, f.Name) {
			err = fmt.Errorf("-%s does not apply to -soak", f.Name)
		}
	})
	switch {
	case err != nil:
		return err
	case duration < leastSoakTime:
		return fmt.Errorf("-soak must be at least %v", leastSoakTime)
	case os.Getenv(namespaceVariable) == "":
		started, err := rerunInNamespaces(ctx, args, false, out)
		if !started {
			return fmt.Errorf("-soak needs user namespaces for its small disks: %w", err)
		}
		return err
	}
	o.binary, err = os.Executable()
	if err != nil {
		return err
	}
	temporary := o.dir == ""
	if temporary {
		o.dir, err = os.MkdirTemp("", "castor-soak-")
	} else {
		o.dir, err = filepath.Abs(o.dir)
	}
	if err != nil {
		return err
	}
	printf(out, "soak for %v, files in %s\n", duration, o.dir)
	if err := runSoak(ctx, duration, o, out); err != nil || !temporary {
		return err
	}
	return os.RemoveAll(o.dir)
}

func runSoak(ctx context.Context, duration time.Duration, o clusterOptions, out io.Writer) (err error) {
	s := &soak{out: out, duration: duration, failures: map[string]int{}, early: map[string][]int{}}
	keys := maps.Clone(soakKeys)
	maps.Copy(keys, o.brokerKeys)
	o.kind = smallDisks
	o.brokerKeys = keys
	o.adjust = s.equip
	s.cluster, err = startCluster(ctx, o)
	defer func() { err = errors.Join(err, s.cluster.close()) }()
	if err != nil {
		return err
	}
	s.load = newLoad(ctx, s.cluster)
	if err := s.elect(ctx, s.cluster.brokers[survivor]); err != nil {
		return err
	}
	s.clients, err = s.load.create(ctx, s.config())
	if err != nil {
		return err
	}
	defer s.clients.close()
	ctx, s.fail = context.WithCancelCause(ctx)
	s.begin = time.Now()
	s.clients.Start()
	s.workers.Go(func() { s.readHistory(ctx) })
	s.workers.Go(func() { s.measure(ctx) })
	if err := s.run(ctx); err != nil {
		s.fail(err)
	}
	err = context.Cause(ctx)
	s.fail(nil)
	s.workers.Wait()
	if err == nil {
		s.clients.Stop()
		s.cluster.timeline.end(time.Now())
		err = s.clients.Finish(maxWait).Err()
	}
	s.clients.Close()
	return errors.Join(err, s.report())
}

// equip gives the brokers their disks, bucket and metrics ports.
func (s *soak) equip(c *cluster) error {
	ports, err := freeport.Find(loopback, len(c.brokers))
	if err != nil {
		return err
	}
	for i, p := range c.brokers {
		p.keys[metricsPortKey] = ports[i]
		p.diskBytes = soakDiskBytes
	}
	c.brokers[wiped].diskBytes = wipedDiskBytes
	s.sampler = newSampler(c.brokers, filepath.Join(c.dir, "bucket"))
	return os.MkdirAll(s.sampler.bucket, 0o755)
}

// cycle returns the least time between two steps of the clocks.
func (s *soak) cycle() time.Duration { return min(max(s.duration/20, 30*time.Second), 3*time.Minute) }

func (s *soak) elapsed() time.Duration { return time.Since(s.begin) }

func (s *soak) logf(format string, args ...any) {
	printf(s.out, "%s %7v  %s\n", time.Now().Format(time.TimeOnly), s.elapsed().Round(time.Second),
		fmt.Sprintf(format, args...))
}

// run injects the faults and steps the clocks until the time is over and nothing is missing.
func (s *soak) run(ctx context.Context) error {
	between := min(time.Minute, s.duration/6)
	nextFault := between / 2
	nextStep := s.cycle()
	steppedAt := int64(0)
	slips := workload.Slips()
	var nextSweep time.Duration
	var expiring time.Time // The next step lets the messages expire that were due before then.
	for round := 0; clock.Pause(ctx, retryPause); {
		switch now, logEnd := s.elapsed(), s.history.logEnd(); {
		case now > s.duration && len(s.missing()) == 0:
			return s.cluster.waitHealthy(ctx)
		case now > s.duration+maxOvertime:
			return fmt.Errorf("the soak run never saw these required events: %s", strings.Join(s.missing(), ", "))
		case now >= nextSweep:
			if err := s.sweep(); err != nil {
				return err
			}
			nextSweep = s.elapsed() + sweepInterval
		case now >= nextStep && logEnd >= steppedAt+turnBytes: // A slow run still has cold messages.
			if !s.consumedUpTo(expiring) {
				nextStep = s.elapsed() + time.Second
				continue
			}
			if err := s.stepClocks(); err != nil {
				return err
			}
			s.logf("the brokers' clocks step ahead")
			nextStep = now + s.cycle()
			steppedAt = logEnd
			expiring = time.Now().Add(stepTime + requestTimeout)
		case now >= nextFault && now < s.duration:
			f := soakFaults[round%len(soakFaults)]
			slip := slips[round%len(slips)]
			s.logf("%s, during the slip %s", f.name, slip.Name)
			if err := s.runFault(ctx, f, slip); err != nil {
				return fmt.Errorf("fault %d, %s: %w", round+1, f.name, err)
			}
			round++
			nextFault = max(now+between, s.elapsed()+between/2)
		}
	}
	return nil
}

// missing lists what a run must have seen before it may pass.
func (s *soak) missing() (list []string) {
	s.clients.Inspect(func(h *workload.History) {
		for _, l := range h.FlowLogs {
			if l.Totals.Received == 0 && l.Kind != workload.Invalid {
				list = append(list, "a message of the kind "+l.Name)
			}
		}
	})
	if s.cluster.brokers[survivor].localStart() < turnBytes {
		list = append(list, "retention replace a whole disk of segments")
	}
	if s.history.coldReads.Load() == 0 {
		list = append(list, "a read from cold storage")
	}
	if !s.expired.Load() {
		list = append(list, "cold objects expire")
	}
	return list
}

func (s *soak) measure(ctx context.Context) {
	for clock.Pause(ctx, max(time.Second, s.duration/maxSamples)) {
		if err := s.sampler.sample(ctx, s.elapsed()); err != nil {
			s.fail(err)
		}
		s.expired.Store(s.sampler.expired)
	}
}

func (s *soak) report() error {
	const format = "%-18s %8v %9v %10v %9v %14v\n"
	printf(s.out, "\n"+format, "kind", "sent", "consumed", "withdrawn", "repeated", "early by step")
	s.clients.Inspect(func(h *workload.History) {
		for _, l := range h.FlowLogs {
			n := l.Totals
			printf(s.out, format, l.Name, n.Sent, n.Received, n.Withdrawn, n.Repeated, len(s.early[l.Name]))
		}
	})
	printf(s.out, "\n%.1f turns of the disks, %d reads from cold storage, failed requests: %v\n",
		float64(s.history.logEnd())/turnBytes, s.history.coldReads.Load(), s.failures)
	// The deduplication window is the last thing to fill, at the third step.
	rule := growthRule{warmUp: min(4*s.cycle(), s.duration/2), cycle: s.cycle()}
	saveErr := s.sampler.writeSamples(filepath.Join(s.cluster.dir, "samples.tsv"))
	return errors.Join(s.sampler.report(s.out, rule), saveErr)
}

package namesrv

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// rosterWait limits the wait for a group after a start. It covers a DNS answer that is cached
	// for 30 s, followed by the 30 s between two registrations of Apache's broker.
	rosterWait = time.Minute
	// rosterPeriod is the time after which a failed write is repeated.
	rosterPeriod = 10 * time.Second
	// rosterSuffix follows kvConfigPath in the name of the file, which holds a JSON list.
	rosterSuffix = ".groups"
	// departedSuffix does the same for the brokers that have left.
	departedSuffix = ".departed"
)

// roster keeps the names of the registered groups in a file. After a restart the server is not
// ready until they have returned, so that a load balancer sends no client to incomplete routes.
// A second file keeps the brokers that have left, so that a restart does not end their alerts.
type roster struct {
	fs      vfs.FS
	clock   clock.Clock
	log     *zap.Logger
	path    string // kvConfigPath.
	probed  bool   // Without probes, the roster is not stored.
	started time.Time
	changed lifecycle.Signal

	departed departedBrokers

	// The contents of the files. Only run uses them.
	stored         []string
	storedDeparted []departure

	// isIncomplete lets lookups read len(masterless) > 0 without the lock.
	isIncomplete atomic.Bool

	mu      sync.Mutex
	present map[string]*Broker
	awaited []string // Groups of the previous run that have not registered in this one.
	// masterless is like awaited, but keeps a group until its master has registered. The replica on this host
	// comes seconds earlier, and is enough for a route, but tools would find no master.
	masterless []string
}

// openRoster reads the file. One that is unreadable only costs the wait, so the start goes on.
func openRoster(cfg *conf.Namesrv, opts Options) *roster {
	r := &roster{
		fs: opts.FS, clock: opts.Clock, log: opts.Log, started: opts.Clock.Now(), changed: lifecycle.NewSignal(),
		path: cfg.KvConfigPath, probed: cfg.HealthPort != 0 || cfg.MetricsExporterType == "PROM",
	}
	if !r.probed {
		return r
	}
	const noGroups = "cannot read the broker groups of the last run; readiness does not wait for them"
	if r.load(rosterSuffix, &r.stored, noGroups) {
		r.awaited = slices.Clone(r.stored)
		r.setMasterless(slices.Clone(r.stored))
	}
	const noDeparted = "cannot read the brokers that left in the last run; castor status does not report them as down"
	if r.load(departedSuffix, &r.storedDeparted, noDeparted) {
		r.departed.list = slices.Clone(r.storedDeparted)
	}
	return r
}

// load reports whether it has read a file. It logs the warning unless the file is missing.
func (r *roster) load(suffix string, into any, warning string) bool {
	text, err := r.fs.ReadFile(r.path + suffix)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn(warning, zap.String("file", r.path+suffix), zap.Error(err))
	}
	return err == nil
}

// observe takes note of the registered groups whose routes have an id 0. Producers skip the others,
// which moves ordering keys.
func (r *roster) observe(registered map[string]*Broker) {
	groups := maps.Clone(registered)
	maps.DeleteFunc(groups, func(_ string, b *Broker) bool { return b.routeAddrs[masterID] == "" })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.present = groups
	r.awaited = slices.DeleteFunc(r.awaited, func(name string) bool { return groups[name] != nil })
	r.setMasterless(slices.DeleteFunc(r.masterless, func(name string) bool {
		return groups[name] != nil && groups[name].BrokerAddrs[masterID] != ""
	}))
	r.changed.Send()
}

// setMasterless needs r.mu once the roster is open.
func (r *roster) setMasterless(groups []string) {
	r.masterless = groups
	r.isIncomplete.Store(len(groups) > 0)
}

// mark adds routeext.IncompleteField to the header of an answer while a master is awaited. h may be nil.
// The caller looks the answer up afterwards, so that it is at least as complete as the header says.
func (r *roster) mark(h header.Appender) header.Appender {
	if !r.isIncomplete.Load() {
		return h
	}
	return rocketmq.WithFields(h, routeext.IncompleteField, "true")
}

// groups returns the registered groups, and those for which the server still waits.
func (r *roster) groups() (present, awaited []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isOver := r.clock.Now().Sub(r.started) >= rosterWait
	if isOver {
		r.setMasterless(nil)
	}
	if len(r.awaited) > 0 && isOver {
		r.log.Warn("broker groups of the last run have not registered again; readiness no longer waits for them",
			zap.Strings("groups", r.awaited))
		for _, name := range r.awaited {
			r.departed.observe(Event{Reason: ReasonExpired, Name: name, ID: masterID}, r.clock.Now())
		}
		r.awaited = nil
	}
	return slices.Collect(maps.Keys(r.present)), slices.Clone(r.awaited)
}

// ready returns an error while a group is awaited.
func (r *roster) ready() error {
	if _, awaited := r.groups(); len(awaited) > 0 {
		return fmt.Errorf("routes may be incomplete: the broker groups %q have not registered since the start", awaited)
	}
	return nil
}

// run keeps the file up to date until ctx ends.
func (r *roster) run(ctx context.Context) error {
	if !r.probed {
		return nil
	}
	failing := false
	for range lifecycle.Ticks(ctx, r.clock, rosterPeriod, r.changed) {
		names := slices.Concat(r.groups())
		slices.Sort(names)
		departed := r.departed.snapshot()
		if ctx.Err() != nil { // A shutdown closes the connections of brokers that have not left.
			continue
		}
		err := errors.Join(
			storeList(r, departedSuffix, departed, &r.storedDeparted), storeList(r, rosterSuffix, names, &r.stored))
		if err != nil && !failing {
			r.log.Warn("cannot store the list of broker groups; after a restart, readiness will not wait for them",
				zap.Error(err))
		}
		failing = err != nil
	}
	return nil
}

// storeList writes a list unless the file has it already.
func storeList[T comparable](r *roster, suffix string, list []T, stored *[]T) error {
	if slices.Equal(list, *stored) {
		return nil
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	if err := r.fs.MkdirAll(filepath.Dir(r.path)); err != nil {
		return err
	}
	if err := r.fs.WriteFileAtomic(r.path+suffix, text); err != nil {
		return err
	}
	*stored = list
	return nil
}

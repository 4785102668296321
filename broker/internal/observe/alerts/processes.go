package alerts

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// reportMemory is the time for which the conditions of a silent mirror are shown, and for which a mirror or a
	// transient proxy is listed at least.
	reportMemory = time.Hour
	// maxOverlap is the time for which a transient proxy may run beside its successor.
	maxOverlap = 2 * time.Minute
	// maxReportBytes and maxReports bound the kept reports of each kind, so that they fit into one
	// response.
	maxReportBytes = 2 << 20
	maxReports     = 1024
)

// Processes keeps the last report of each mirror and proxy. It is safe for concurrent use.
type Processes struct {
	clock clock.Clock
	// changed tells the master of a report that its log must have.
	changed lifecycle.Signal

	mu   sync.Mutex
	list []received // The oldest comes first.
}

type received struct {
	adminext.ProcessReport
	at   time.Time
	size int
}

func newReceived(r adminext.ProcessReport, at time.Time) received {
	return received{r, at, len(fastjson.Marshal(&r))} // The size is that in the response, which omits no member.
}

func (r *received) isOf(other received) bool {
	return r.Kind == other.Kind && r.Instance == other.Instance
}

// isSameRun reports whether a process has neither started nor stopped between two of its reports.
func (r *received) isSameRun(other received) bool {
	if r.Proxy != nil && other.Proxy != nil && r.Proxy.StartedMs != other.Proxy.StartedMs {
		return false
	}
	return r.Stopped == other.Stopped
}

// isReplacedBy reports whether another process has taken over under another name.
func (r *received) isReplacedBy(next received) bool {
	switch {
	case next.Kind != r.Kind || !next.at.After(r.at):
		return false
	case r.Proxy == nil:
		return r.Job != "" && next.Job == r.Job && next.at.Sub(r.at).Milliseconds() > next.UptimeMs
	}
	uptimeMs := next.Proxy.SeenMs - next.Proxy.StartedMs
	return next.Proxy.Transient && (next.at.Sub(r.at)+maxOverlap).Milliseconds() > uptimeMs
}

// NewProcesses returns an empty list.
func NewProcesses(clk clock.Clock) *Processes {
	return &Processes{clock: clk, changed: lifecycle.NewSignal()}
}

// PutMirror takes the body of REPORT_MIRROR.
func (m *Processes) PutMirror(body []byte) error {
	if len(body) > adminext.MaxMirrorReportSize {
		return code.New(code.InvalidParameter, "the report has %d bytes, at most %d are allowed",
			len(body), adminext.MaxMirrorReportSize)
	}
	var r adminext.ProcessReport
	if err := fastjson.UnmarshalStandard(body, &r); err != nil {
		return code.New(code.InvalidParameter, "the report is malformed: %v", err)
	}
	if r.Instance == "" {
		return code.New(code.InvalidParameter, "the report names no instance")
	}
	if len(r.Conditions) > adminext.MaxMirrorConditions {
		return code.New(code.InvalidParameter, "the report has %d conditions, at most %d are allowed",
			len(r.Conditions), adminext.MaxMirrorConditions)
	}
	r.Kind = "mirror"
	r.Proxy = nil
	m.put(r)
	return nil
}

// PutProxy takes the announcement of a proxy.
func (m *Processes) PutProxy(p adminext.Proxy) {
	instance := net.JoinHostPort(cmp.Or(p.Host, p.IP), strconv.Itoa(p.Port))
	m.put(adminext.ProcessReport{Kind: "proxy", Instance: instance, Stopped: p.Stopped, Proxy: &p})
}

func (m *Processes) put(r adminext.ProcessReport) {
	next := newReceived(r, m.clock.Now())
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.list, next.isOf); i < 0 || !next.isSameRun(m.list[i]) {
		m.changed.Send()
	}
	m.putLocked(next)
}

// putLocked drops the oldest reports of the same kind if there is no room.
func (m *Processes) putLocked(r received) {
	m.list = slices.DeleteFunc(m.list, r.isOf)
	place := slices.IndexFunc(m.list, func(other received) bool { return other.at.After(r.at) })
	if place < 0 {
		place = len(m.list)
	}
	m.list = slices.Insert(m.list, place, r)
	count := 0
	size := 0
	for i, kept := range slices.Backward(m.list) {
		if kept.Kind != r.Kind {
			continue
		}
		if count, size = count+1, size+kept.size; count > maxReports || size > maxReportBytes {
			m.list = slices.Delete(m.list, i, i+1)
		}
	}
}

// List returns the reports with their ages.
func (m *Processes) List() (reports []adminext.ProcessReport) {
	now := m.clock.Now()
	for _, r := range m.current() {
		age := now.Sub(r.at)
		r.AgeMs = age.Milliseconds()
		if age > reportMemory {
			r.Conditions = nil
		}
		reports = append(reports, r.ProcessReport)
	}
	return reports
}

// current drops the reports of the processes that nobody misses any more, and returns the others. That of a proxy with
// a lasting name stays, also if it tells of a stop, because another broker may have missed that one.
func (m *Processes) current() []received {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	all := slices.Clone(m.list)
	m.list = slices.DeleteFunc(m.list, func(r received) bool {
		hasLastingName := r.Proxy != nil && !r.Proxy.Transient
		if hasLastingName || now.Sub(r.at) <= reportMemory {
			return false
		}
		return r.Stopped || slices.ContainsFunc(all, r.isReplacedBy)
	})
	return slices.Clone(m.list)
}

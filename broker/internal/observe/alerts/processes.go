package alerts

import (
	"cmp"
	"encoding/json"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// reportMemory is the time for which a silent mirror or transient proxy is missed, and its losses are shown.
	reportMemory = time.Hour
	// maxReportBytes and maxReports bound the kept reports of each kind, so that they fit into one
	// response.
	maxReportBytes = 2 << 20
	maxReports     = 1024
)

// Processes keeps the last report of each mirror and proxy. It is safe for concurrent use.
type Processes struct {
	clock clock.Clock

	mu   sync.Mutex
	list []received // The oldest comes first.
}

type received struct {
	adminext.ProcessReport
	at   time.Time
	size int
}

// NewProcesses returns an empty list.
func NewProcesses(clk clock.Clock) *Processes { return &Processes{clock: clk} }

// PutMirror takes the body of REPORT_MIRROR.
func (m *Processes) PutMirror(body []byte) error {
	if len(body) > adminext.MaxMirrorReportSize {
		return code.New(code.InvalidParameter, "the report has %d bytes, at most %d are allowed",
			len(body), adminext.MaxMirrorReportSize)
	}
	var r adminext.ProcessReport
	if err := json.Unmarshal(body, &r); err != nil {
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

// put drops the oldest reports of the same kind if there is no room.
func (m *Processes) put(r adminext.ProcessReport) {
	reportSize := len(fastjson.Marshal(&r)) // That in the response, which omits no member.
	m.mu.Lock()
	defer m.mu.Unlock()
	isOwn := func(old received) bool { return old.Kind == r.Kind && old.Instance == r.Instance }
	m.list = append(slices.DeleteFunc(m.list, isOwn), received{r, m.clock.Now(), reportSize})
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

// List returns the reports with their ages. That of a proxy stays until another replaces it, also if it
// tells of a stop, because another broker may have missed that one.
func (m *Processes) List() (reports []adminext.ProcessReport) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	m.list = slices.DeleteFunc(m.list, func(r received) bool {
		mayExpire := r.Proxy == nil || r.Proxy.Transient
		return mayExpire && now.Sub(r.at) > reportMemory
	})
	for _, r := range m.list {
		r.AgeMs = now.Sub(r.at).Milliseconds()
		reports = append(reports, r.ProcessReport)
	}
	return reports
}

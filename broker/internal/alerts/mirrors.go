package alerts

import (
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// mirrorMemory is the time for which a silent mirror is missed, and its losses are shown.
	mirrorMemory = time.Hour
	// maxMirrorBytes bounds the kept reports, so that they fit into one response.
	maxMirrorBytes = 2 << 20
)

// Mirrors keeps the last report of each mirror. It is safe for concurrent use.
type Mirrors struct {
	clock clock.Clock

	mu   sync.Mutex
	list []received // The oldest comes first.
}

type received struct {
	adminext.MirrorReport
	at   time.Time
	size int
}

// NewMirrors returns an empty list.
func NewMirrors(clk clock.Clock) *Mirrors { return &Mirrors{clock: clk} }

// Put takes the body of REPORT_MIRROR. If there is no room, the oldest reports are dropped.
func (m *Mirrors) Put(body []byte) error {
	if len(body) > adminext.MaxMirrorReportSize {
		return code.New(code.InvalidParameter, "the report has %d bytes, at most %d are allowed",
			len(body), adminext.MaxMirrorReportSize)
	}
	r := received{at: m.clock.Now(), size: len(body)}
	if err := json.Unmarshal(body, &r.MirrorReport); err != nil {
		return code.New(code.InvalidParameter, "the report is malformed: %v", err)
	}
	if r.Instance == "" {
		return code.New(code.InvalidParameter, "the report names no instance")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = append(slices.DeleteFunc(m.list, func(old received) bool { return old.Instance == r.Instance }), r)
	size := 0
	for i, kept := range slices.Backward(m.list) {
		if size += kept.size; size > maxMirrorBytes {
			m.list = slices.Delete(m.list, 0, i+1)
			break
		}
	}
	return nil
}

// List returns the reports of the last hour with their ages.
func (m *Mirrors) List() (reports []adminext.MirrorReport) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	m.list = slices.DeleteFunc(m.list, func(r received) bool { return now.Sub(r.at) > mirrorMemory })
	for _, r := range m.list {
		r.AgeMs = now.Sub(r.at).Milliseconds()
		reports = append(reports, r.MirrorReport)
	}
	return reports
}

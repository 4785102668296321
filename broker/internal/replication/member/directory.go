package member

import (
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/remoting"
)

const (
	// fieldControllers lists the quorum's members in the answer to CONTROLLER_GET_REPLICA_INFO.
	fieldControllers = "controllers"
	// fieldControllerID names the controller that answers a heartbeat.
	fieldControllerID = "controllerId"
	// maxControllers bounds the learned members. It holds two full quorums during a replacement.
	maxControllers = 30
)

// knownControllers is the content of brokerIdentity-controllers. Its map is never modified.
type knownControllers struct {
	// Configured is the controllerAddr through which Members were learned. They are forgotten when
	// it changes, so that an operator can move a broker to another quorum.
	Configured []string
	Members    map[string]string // Addresses by controller id.
}

// directory combines controllerAddr with the membership that the quorum reports.
type directory struct {
	configured func() []string

	mu    sync.Mutex
	known knownControllers
	ids   map[string]string // The controller that last answered at each configured address.
}

// addrs returns the configured addresses and those of the members that they do not cover.
func (d *directory) addrs() []string {
	configured := d.configured()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(configured, d.known.Configured) {
		d.known = knownControllers{Configured: configured}
		d.ids = nil
	}
	out := slices.Clone(configured)
	for _, id := range slices.Sorted(maps.Keys(d.known.Members)) {
		addr := d.known.Members[id]
		if !slices.ContainsFunc(configured, func(c string) bool { return c == addr || d.ids[c] == id }) {
			out = append(out, addr)
		}
	}
	return out
}

// identify records which controller has answered at addr.
func (d *directory) identify(addr, id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ids[addr] == id || !slices.Contains(d.known.Configured, addr) {
		return
	}
	if d.ids == nil {
		d.ids = map[string]string{}
	}
	d.ids[addr] = strings.Clone(id)
}

// learn takes a list of the form "id:host:port;..." and reports whether the members changed. The
// leader's list replaces them. Another controller's list may be stale and only adds to them.
func (d *directory) learn(list string, fromLeader bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	members := map[string]string{}
	if !fromLeader {
		maps.Copy(members, d.known.Members)
	}
	// A remote quorum's loopback addresses would lead to unrelated processes on this host.
	local := slices.ContainsFunc(d.known.Configured, isLoopback)
	for entry := range strings.SplitSeq(strings.Clone(list), ";") {
		id, addr, _ := strings.Cut(entry, ":")
		_, _, err := net.SplitHostPort(addr)
		reachable := local || !isLoopback(addr)
		if err == nil && members[id] == "" && len(members) < maxControllers && reachable {
			members[id] = addr
		}
	}
	if len(members) == 0 || maps.Equal(members, d.known.Members) {
		return false
	}
	d.known.Members = members
	return true
}

func (d *directory) snapshot() knownControllers {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return netw.IsLoopback(host)
}

// noteControllers takes the membership from an answer to CONTROLLER_GET_REPLICA_INFO.
func (m *Member) noteControllers(r *remoting.Reply) {
	list, ok := r.Ext(fieldControllers)
	if !ok {
		return
	}
	if m.quorum.learn(list, true) {
		m.log.Info("controller quorum membership learned", zap.String("members", list))
	}
	m.unsaved.Send()
}

func (m *Member) loadControllers() {
	var known knownControllers
	if m.loadCache(&m.controllersFile, &known) && len(known.Members) <= maxControllers {
		d := m.quorum.directory
		d.mu.Lock()
		defer d.mu.Unlock()
		d.known = known
	}
}

func (m *Member) saveControllers() error {
	if known := m.quorum.snapshot(); len(known.Members) > 0 {
		return m.saveCache(&m.controllersFile, known)
	}
	return nil
}

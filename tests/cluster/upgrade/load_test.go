package upgrade

import (
	"crypto/tls"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/tests/cluster/olddata"
)

// topic belongs to the flow whose progress the tests await.
const topic = "Upgrade"

// load runs the workload on a cluster. Each request goes to a random replica, so that the releases
// forward requests to each other.
type load struct {
	*cluster
	clients  *workload.Workload
	replicas []string
	stopped  time.Time

	mu    sync.Mutex
	sends []workload.Send // These are the attempts of the flow of topic, in order.
}

// startLoad runs every kind of message and setting.
func startLoad(c *cluster) *load {
	l := &load{cluster: c}
	var targets []string
	for _, p := range c.brokers {
		l.replicas = append(l.replicas, p.Addr)
		if p.Conf["brokerRole"] != "SLAVE" { // A slave forwards nothing.
			targets = append(targets, p.Addr)
		}
	}
	flows := append(workload.Flows(), workload.Flow{
		Name: topic, Consumers: []workload.Consumer{workload.Prompt}, Queues: 4, Repeat: true,
		Pause: 4 * time.Millisecond,
	})
	var requests atomic.Uint64
	l.clients = workload.New(c.T.Context(), workload.Config{
		Client: l.newClient(), BrokerName: groupName, Replicas: l.replicas, Flows: flows,
		Settings: workload.Settings(),
		Target:   func() string { return targets[requests.Add(1)%uint64(len(targets))] },
		Seed:     1, RetryPause: 20 * time.Millisecond, Excuse: l.excuse, Sent: l.noteSend,
	})
	c.T.Cleanup(l.clients.Close)
	check.NoError(c.T, l.clients.Create(c.awaitInSync().Addr))
	l.clients.Start()
	l.awaitProgress()
	return l
}

// newClient returns a client that the cluster admits, and that answers the checks of transactions.
func (l *load) newClient() *adminclient.Client {
	var secure *tls.Config
	if l.keys["tls.enable"] == "true" {
		secure = &tls.Config{InsecureSkipVerify: true}
	}
	transport := remoting.NewClient(remoting.NewRouter(zap.NewNop(), []remoting.Route{{
		Code: code.CheckTransactionState, Serve: func(r *remoting.Request) error { return l.clients.AnswerCheck(r) },
	}}), secure)
	l.T.Cleanup(transport.Close)
	cfg := adminclient.Config{Transport: transport, NameServers: []string{l.namesrv.Addr}}
	if l.brokerKeys["authenticationEnabled"] == "true" {
		cfg.Credentials = auth.Credentials{AccessKey: olddata.Admin, SecretKey: olddata.AdminPassword}
	}
	return adminclient.New(cfg)
}

func (l *load) noteSend(m *workload.Message, s workload.Send) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.Flow.Name == topic {
		l.sends = append(l.sends, s)
	}
}

// wasMaster reports whether a replica has stored every send from before a request to it until after it.
func (l *load) wasMaster(r workload.Request) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := slices.IndexFunc(l.sends, func(s workload.Send) bool { return s.End.After(r.Begin) }) - 1
	last := slices.IndexFunc(l.sends, func(s workload.Send) bool { return s.Begin.After(r.End) })
	return first >= 0 && last >= 0 &&
		!slices.ContainsFunc(l.sends[first:last+1], func(s workload.Send) bool { return s.StoreHost != r.Addr })
}

// excuse allows only for the requests to followers. One replica at most is down, so nothing is lost.
func (l *load) excuse(b workload.Breach) workload.Exemption {
	switch send, repeated := b.RepeatedSend(); {
	case repeated && !l.wasMaster(send.Request):
		return workload.Forwarded
	case b.Setting != "" && b.Setting != "lock" && len(b.Grants) > 0 && b.Witness.Begin.Before(l.stopped) &&
		!l.wasMaster(b.Witness):
		return workload.StaleRead // The audit reads each value again.
	}
	return ""
}

// awaitProgress waits until more messages have been acknowledged.
func (l *load) awaitProgress() {
	l.T.Helper()
	acknowledged := func() (n int) {
		l.clients.Inspect(func(h *workload.History) { n = h.FlowLog(topic).Totals.Acknowledged })
		return n
	}
	goal := acknowledged() + 10
	eventually(l.T, "sends are acknowledged", func() bool { return acknowledged() >= goal })
}

// lookUp requires a master to find by its key each message that was acknowledged until some time.
func (l *load) lookUp(master *process, until time.Time) {
	l.T.Helper()
	n, err := l.clients.LookUp(master.Addr, workload.Span{End: until})
	check.NoError(l.T, err)
	check.Equal(l.T, "there are keys to look up", n > 0, true)
	l.T.Logf("%s finds %d keys", master.Name, n)
}

// verify ends the sends, and requires all consumers and replicas to have what was acknowledged.
func (l *load) verify() {
	l.T.Helper()
	l.clients.Stop()
	l.stopped = time.Now()
	report := l.clients.Finish(40*time.Second, l.replicas...)
	check.NoError(l.T, report.Err())
	l.lookUp(l.awaitInSync(), time.Now())
	l.clients.Inspect(func(h *workload.History) {
		check.NoError(l.T, h.Unserved())
		l.T.Logf("%d flows, %d deliveries, excused: %v",
			len(h.FlowLogs), report.Held[workload.Delivered], report.Excused)
	})
}

package retire

import (
	"context"
	"strconv"
	"sync/atomic"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Namesake asks the name servers about a retired group that had this group's name. It is safe for
// concurrent use.
type Namesake struct {
	Config    func() *conf.Broker
	Transport cluster.Transport

	untilMs atomic.Pointer[int64] // It cannot change while this group has the name.
}

// TimersUntilMs returns the time by which all timers of that group are due, or 0 if there was none.
// It may block, and fails if no name server answers.
func (n *Namesake) TimersUntilMs() (untilMs int64, failure error) {
	if known := n.untilMs.Load(); known != nil {
		return *known, nil
	}
	cfg := n.Config()
	addrs := cluster.SplitAddrs(cfg.NamesrvAddr)
	times := make([]int64, len(addrs))
	errs := make([]error, len(addrs))
	req := cluster.Request{Code: code.GetKVConfig, Header: &header.GetKVConfigRequest{
		Namespace: routeext.HandedTimersNamespace, Key: cfg.BrokerName,
	}}
	cluster.Parallel(addrs, func(i int, addr string) { // One that was added later lacks the key.
		reply, err := cluster.Via(n.Transport, requestTimeout/3, addr).Lookup(context.Background(), req)
		if h, err := cluster.Header[header.GetKVConfigResponse](reply, err); err == nil {
			times[i], errs[i] = strconv.ParseInt(h.Value, 10, 64)
		} else if cluster.Code(err) != code.QueryNotFound {
			errs[i] = err
		}
	})
	answers := 0
	for i, err := range errs {
		if err != nil {
			failure = err
		} else {
			answers++
			untilMs = max(untilMs, times[i])
		}
	}
	if answers == 0 {
		return 0, failure
	} else if failure == nil {
		n.untilMs.Store(&untilMs)
	}
	return untilMs, nil
}

package ha

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// queryTimeout bounds a short request to a name server or to another broker of the group.
const queryTimeout = time.Second

// fixedNodeConfig returns the replication settings that Master and Slave share.
func (l *roles) fixedNodeConfig() replica.Config {
	cfg, id := l.baseNodeConfig(), l.cfg.Conf().BrokerId
	cfg.ID = func() int64 { return id }
	return cfg
}

// baseNodeConfig returns the replication settings that all modes share.
func (l *roles) baseNodeConfig() replica.Config {
	keys := l.cfg.Conf()
	cfg := replica.Config{
		Cluster: keys.BrokerClusterName, Group: keys.BrokerName,
		EpochFile: keys.StorePathEpochFile, Learner: keys.AsyncLearner, SyncFromLastFile: keys.SyncFromLastFile,
		SyncFlush: func() bool { return l.cfg.Conf().FlushDiskType == "SYNC_FLUSH" },
		GiveWay:   remoting.LowerPriority,
		HAAddr:    l.fetchHAAddr,
		MaxRate: func() int64 {
			if keys := l.cfg.Conf(); keys.HaFlowControlEnable {
				return keys.MaxHaTransferByteInSecond
			}
			return 0
		},
	}
	l.secure(&cfg)
	if keys.EnableJavaReplication {
		cfg.InspectJava, cfg.AcceptJava = l.java.Inspect, keys.FixedRoles()
	}
	return cfg
}

// members returns the addresses, by broker id, that any name server lists for the group. It fails
// if no name server answers.
func (l *roles) members(ctx context.Context) (map[int64]string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	keys := l.cfg.Conf()
	servers, _ := conf.Addrs(keys.NamesrvAddr) // Validated when it was set.
	request := header.GetBrokerMemberGroupRequest{ClusterName: keys.BrokerClusterName, BrokerName: keys.BrokerName}
	answers, errs := make([]body.GetBrokerMemberGroupResponseBody, len(servers)), make([]error, len(servers))
	var calls sync.WaitGroup
	for i, addr := range servers {
		calls.Go(func() {
			reply, err := l.cfg.Client.Call(ctx, addr, code.GetBrokerMemberGroup, &request, nil)
			if err == nil {
				err = reply.Err()
			}
			if err == nil {
				err = fastjson.Unmarshal(reply.Body, &answers[i])
			}
			errs[i] = err
		})
	}
	calls.Wait()
	all, answered := map[int64]string{}, false
	for i, answer := range answers {
		if errs[i] == nil && answer.BrokerMemberGroup != nil {
			maps.Copy(all, answer.BrokerMemberGroup.BrokerAddrs)
			answered = true
		}
	}
	if !answered {
		return nil, errors.Join(errors.New("no name server of namesrvAddr answers"), errors.Join(errs...))
	}
	return all, nil
}

package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// fixedModes holds the brokers' keys for the values of -mode that have no controllers.
var fixedModes = map[string]map[string]string{
	"async-master":  {"brokerRole": "ASYNC_MASTER"},
	"sync-master":   {"brokerRole": "SYNC_MASTER", "inSyncReplicas": "2"},
	"acting-master": {"brokerRole": "SYNC_MASTER", "inSyncReplicas": "2", "enableSlaveActingMaster": "true"},
}

// fixedRoleFaults returns the faults that apply to a master and its slaves. No other broker takes
// sends, so the loss of the master halts them.
func fixedRoleFaults(all []fault) (selected []fault) {
	halting := []string{"kill-master", "stop-master", "end-master", "kill-two"}
	others := []string{"kill-replica", "stop-replica", "empty-replica", "kill-names"}
	for _, f := range all {
		f.halts = slices.Contains(halting, f.name)
		if f.halts || slices.Contains(others, f.name) {
			selected = append(selected, f)
		}
	}
	return selected
}

// fixRoles removes the controllers, and makes the first broker the master of the others.
func (c *cluster) fixRoles(keys map[string]string) {
	c.controllers = nil
	c.namesrv.keys["supportActingMaster"] = "true"
	for id, p := range c.brokers {
		delete(p.keys, "enableControllerMode")
		delete(p.keys, "controllerAddr")
		maps.Copy(p.keys, keys)
		maps.Copy(p.keys, c.brokerKeys)
		if id > 0 {
			p.keys["brokerRole"], p.keys["brokerId"] = "SLAVE", strconv.Itoa(id)
		}
	}
}

// checkSlaves returns nil if the master is registered and every slave follows its log, which a
// slave does only while its own log is a prefix.
func (c *cluster) checkSlaves(ctx context.Context) error {
	status, err := c.ask(queryTimeout).HAStatus(ctx, c.brokers[0].addr)
	info, infoErr := c.ask(queryTimeout).ClusterInfo(ctx)
	if err := errors.Join(err, infoErr); err != nil {
		return err
	}
	inSync := int(status.InSyncSlaveNums) + 1
	registered := len(info.BrokerAddrTable[groupName].BrokerAddrs)
	if min(inSync, registered) < len(c.brokers) {
		return fmt.Errorf("the fault test needs all brokers, but of %d brokers, %d are in sync and %d registered",
			len(c.brokers), inSync, registered)
	}
	return nil
}

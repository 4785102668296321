package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// storageOperands serves the alerts about disks, stores and cold storage.
func (s *survey) storageOperands(c adminext.Condition) operands {
	b := s.answering(func(b *brokerReport) bool { return b.Addr == c.Subject })
	master := s.answering(func(m *brokerReport) bool { return m.Name == b.Name && m.isRoutedAsMaster() })
	switch c.Name {
	case adminext.DiskAlmostFull:
		// A controller has no retention, and a broker above this ratio already deletes all that it can.
		deletesAll := !slices.Contains([]string{"", "false"}, b.Config["cleanFileForciblyEnable"]) &&
			c.Value > b.Config.Float("diskSpaceCleanForciblyRatio")/100
		o := operands{"NAME": {b.Name}, "PERCENT": nil}
		if deletesAll {
			o["NAME"] = nil
		}
		if b.RefusesForSpace() {
			o["PERCENT"] = []string{fmt.Sprint(limits.DiskResume(
				int(b.Config.Float("diskSpaceWarningLevelRatio")), int(b.Config.Float("diskSpaceCleanForciblyRatio"))))}
		}
		return o
	case adminext.StoreUnusable:
		return operands{"FILE": {cmp.Or(b.Config["brokerConfigPath"], "FILE")}}
	case adminext.ReplicasDiffer:
		if b == master {
			return operands{"STORE": nil}
		}
		return operands{"STORE": {b.Config["storePathRootDir"]}}
	case adminext.ColdObjectLost:
		return operands{"MASTER": {master.Addr}, "KEY": {firstLostObject(master.Cold.BadObjectKeys)}}
	case adminext.ColdRetentionDiffers:
		if hours := master.Cold.ReservedHours; hours != 0 {
			return operands{"HOURS": {fmt.Sprint(hours)}}
		}
		return operands{"HOURS": nil}
	case adminext.ColdStorageBehind:
		return operands{"NAME": {b.Name}}
	}
	return nil
}

// answering returns the first broker that answers and matches, or an empty report.
func (s *survey) answering(matches func(*brokerReport) bool) *brokerReport {
	if i := slices.IndexFunc(s.brokers, func(b *brokerReport) bool { return b.err == nil && matches(b) }); i >= 0 {
		return s.brokers[i]
	}
	return new(brokerReport)
}

// firstLostObject returns the first key of a broker's list that is not merely archived, or "".
func firstLostObject(list string) string {
	for entry := range strings.SplitSeq(list, ", ") {
		if key, fault, _ := strings.Cut(entry, " is "); fault != "archived" {
			return key
		}
	}
	return ""
}

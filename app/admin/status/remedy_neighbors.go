package status

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// neighborOperands serves the alerts about other histories and about mirrors.
func (s *survey) neighborOperands(c adminext.Condition) operands {
	switch c.Name {
	case adminext.ForeignBrokerGroup:
		for _, b := range s.brokers {
			if b.Addr == c.Subject {
				return operands{"NAME": {c.Detail}, "OTHER": {b.Name}}
			}
		}
	case adminext.SecondHistory:
		for _, h := range s.health { // Only a name server's conflict is about a name that can be assigned.
			for _, met := range h.Conflicts {
				if met.String() == c.Detail {
					return operands{"NAME": {met.Name}, "ADDRESS": {cmp.Or(met.Other.Addrs...)}}
				}
			}
		}
		return operands{"NAME": nil}
	case adminext.MirrorStalled, adminext.MirrorLagging, adminext.MirrorLostMessages:
		for _, r := range s.newestReports() {
			isIt := func(own adminext.Condition) bool {
				return own.Name == c.Name && cmp.Or(own.Subject, r.Instance) == c.Subject
			}
			if r.From != "" && slices.ContainsFunc(r.Conditions, isIt) {
				return operands{"SOURCE": {r.From}, "TARGET": {r.To}, "TOPICS": {r.Topics}}
			}
		}
	}
	return nil
}

package compact

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// checkMessage refuses a message that a compacted topic would lose or misread.
func checkMessage(m *kind.Send) error {
	if rocketmq.CompactionKey(m.Props) == nil {
		return code.New(code.MessageIllegal, "Required message key is missing")
	}
	if v := m.Lookup(rocketmq.PropCompactionDelete); v != nil && string(v) != "true" && string(v) != "false" {
		return code.New(code.MessageIllegal, "%s is true or false, not %.32q", rocketmq.PropCompactionDelete, v)
	}
	return nil
}

// AdmitRetirement implements kind.Service.AdmitRetirement. The last value of a key stays needed after
// it was consumed.
func (s *Service) AdmitRetirement(r *adminext.Retirement) error {
	kept := slices.DeleteFunc(s.Meta.CompactedTopics(), func(name string) bool {
		return slices.Contains(r.AbandonedTopics, name)
	})
	if len(kept) == 0 {
		return nil
	}
	return code.New(code.InvalidParameter, "the retirement would lose the keys of these compacted topics; "+
		"delete or abandon them: %.1000s", strings.Join(kept, ", "))
}

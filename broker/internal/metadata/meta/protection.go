package meta

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// CheckUnprotected refuses to delete or empty topics if one of them is protected.
func (c *Catalog) CheckUnprotected(names ...string) error {
	for _, name := range names {
		if t, ok := c.deps.Tables.Topic(name); ok && rocketmq.IsProtected(t.Attributes) {
			return code.New(code.NoPermission, "%s", rocketmq.ProtectionRemark(name))
		}
	}
	return nil
}

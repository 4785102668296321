package meta

import (
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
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

// checkProtection refuses a new protection that a replica of an earlier release would not honour.
func (c *Catalog) checkProtection(old, t *body.TopicConfig) error {
	wasProtected := old != nil && rocketmq.IsProtected(old.Attributes)
	if wasProtected || !rocketmq.IsProtected(t.Attributes) {
		return nil
	}
	if err := c.deps.RequireLevel(format.Level4); err != nil {
		return code.New(code.SystemError, "%s cannot be set yet: %v", rocketmq.ProtectionAttribute, err)
	}
	return nil
}

package meta

import (
	"fmt"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// IsStored reports whether a topic has a configuration of its own, which an LMQ has not.
func (c *Catalog) IsStored(name string) bool {
	_, ok := c.deps.Tables.Topic(name)
	return ok
}

// ValidateLiteTopic checks the name of a lite topic.
func ValidateLiteTopic(parent, name string) *code.Error {
	remark := ""
	switch {
	case name == "" || strings.ContainsFunc(name, rocketmq.IllegalInLiteName):
		remark = "must consist of letters, digits, - and _"
	case len(rocketmq.LiteQueuePrefix)+len(parent)+1+len(name) > MaxNameLen:
		remark = "is too long"
	case strings.Contains(parent, "$") || rocketmq.IsLMQ(parent):
		remark = "cannot belong to this topic"
	default:
		return nil
	}
	return &code.Error{Code: code.InvalidParameter, Remark: fmt.Sprintf("the lite topic %q %s", Clip(name), remark)}
}

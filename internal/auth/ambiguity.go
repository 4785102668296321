package auth

import (
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// Apache RocketMQ can find other resources in a request than Needs.Each does. This file is for a proxy that judges a
// request in front of Apache's brokers.

// aliasedFields holds the fields of a send that decide its needs, each under its two names.
var aliasedFields = [][]string{send.Topic, propertiesField, batchField}

// CheckAliases refuses a send that has two values for one of those fields. Castor takes the last, and Apache the one
// whose name belongs to the request code.
func (n *Needs) CheckAliases(c *remoting.Command) error {
	if !n.LMQs {
		return nil
	}
	for _, names := range aliasedFields {
		short, hasShort := c.Ext(names[0])
		long, hasLong := c.Ext(names[1])
		if hasShort && hasLong && short != long {
			return code.New(code.InvalidParameter, "the fields %s and %s differ", names[0], names[1])
		}
	}
	return nil
}

// PlainBody returns a request's body with nothing but what Each judges. Apache's reader follows more references than
// Castor's, and its older releases take an unknown member for a known one that is spelled alike. Each refuses a
// malformed body, which is returned as it is.
func (n *Needs) PlainBody(body []byte) []byte {
	if n.More == nil || len(body) == 0 {
		return body
	}
	if _, decoded, _ := n.More(&remoting.Command{Body: body}); decoded != nil {
		return fastjson.Marshal(decoded)
	}
	return body
}

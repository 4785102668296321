package auth

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// aliasedFields holds the fields of a send that decide its needs, each under its two names.
var aliasedFields = [][]string{send.Topic, propertiesField, batchField}

// CheckUnambiguous refuses a request in which Apache RocketMQ could find other resources than Each does.
//
// Castor takes the last of a field's two names, and Apache only the one that belongs to the request code.
// Castor skips a member of a body whose name it does not know, and Apache's older releases take it for a
// known one that is spelled alike.
func (n *Needs) CheckUnambiguous(c *remoting.Command) (err error) {
	for _, names := range aliasedFields {
		short, hasShort := c.Ext(names[0])
		long, hasLong := c.Ext(names[1])
		if n.LMQs && hasShort && hasLong && short != long {
			return code.New(code.InvalidParameter, "the fields %s and %s differ", names[0], names[1])
		}
	}
	if n.More == nil {
		return nil
	}
	_, _ = n.More(c, func(name string, known []string) { // Each refuses a malformed body.
		isAlike := func(other string) bool { return looseName(other) == looseName(name) }
		if i := slices.IndexFunc(known, isAlike); i >= 0 {
			err = code.New(code.InvalidParameter, "the member %.64q of the body must be spelled %s", name, known[i])
		}
	})
	return err
}

var withoutDashes = strings.NewReplacer("_", "", "-", "")

// looseName returns the form in which fastjson 1 compares names. It also drops the "is" of a Java getter.
func looseName(name string) string {
	return strings.TrimPrefix(strings.ToLower(withoutDashes.Replace(name)), "is")
}

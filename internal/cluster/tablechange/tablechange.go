// Package tablechange defines the fields with which REGISTER_BROKER carries a change of a topic table.
//
// A name server applies such a request only to the version of the table that it follows. Otherwise it does
// nothing and omits Current, and the broker sends the whole table. Name servers that do not know the fields
// never answer with Current, so they get no such requests.
package tablechange

import (
	"fmt"

	"github.com/castor-mq/castor/remoting/body"
)

const (
	// Follows is a field of the request. It holds the Version of the broker's previous registration.
	Follows = "followsVersion"
	// Deleted is a field of the request. It lists deleted topics, with Separator between them.
	Deleted = "deletedTopics"
	// Separator is part of no name.
	Separator = "\n"
	// MaxDeletedBytes bounds Deleted.
	MaxDeletedBytes = 256 << 10

	// Current is a field of the response to a whole table or an applied change.
	Current = "tableCurrent"
)

// Version returns the value of Follows.
func Version(v body.DataVersion) string {
	return fmt.Sprintf("%d/%d/%d", v.StateVersion, v.Timestamp, v.Counter)
}

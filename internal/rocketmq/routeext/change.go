package routeext

import (
	"fmt"

	"github.com/castor-mq/castor/remoting/body"
)

// With these fields, a request carries a change of a topic table. A name server applies it only to
// the version of the table that it follows. Otherwise it does nothing and omits TableCurrent, and
// the broker sends the whole table. Java's name server never answers with TableCurrent, so it gets
// no such requests.
const (
	// FollowsVersion is a field of the request. It holds the TableVersion of the broker's previous
	// registration.
	FollowsVersion = "followsVersion"
	// DeletedTopics is a field of the request. It has TopicSeparator between the names.
	DeletedTopics = "deletedTopics"
	// TopicSeparator is part of no name.
	TopicSeparator = "\n"
	// MaxDeletedBytes bounds DeletedTopics.
	MaxDeletedBytes = 256 << 10

	// TableCurrent is a field of the response to a whole table or an applied change.
	TableCurrent = "tableCurrent"
)

// TableVersion returns the value of FollowsVersion.
func TableVersion(v body.DataVersion) string {
	return fmt.Sprintf("%d/%d/%d", v.StateVersion, v.Timestamp, v.Counter)
}

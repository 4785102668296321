// Package unsupported lists the features of Apache RocketMQ that Castor lacks, with every sign by
// which a request or a store asks for one. Servers refuse such requests by name, and a take-over
// stops at such a store. To build a feature, delete its row in Features or its refusal.
package unsupported

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// Feature is a row of Features.
//
// Attributes and keys are patterns: "name=text" matches a value that contains the text in any case.
type Feature struct {
	// Name is a plural noun.
	Name string
	// Loss says what a take-over would hide.
	Loss string

	// MasterKeys tell a slave what it cannot see in its Java master's files.
	MasterKeys []string
	// MasterAttributes mark the topics of a Java master that have data outside its log.
	MasterAttributes []string

	// The following paths are relative to the root of a store.
	TopicFile string   // Its JSON has a topicMetadataTable.
	Databases []string // Folders of RocksDB, which count if they hold data.
}

// Features lists what only Apache's stores can have. The first row that matches applies.
var Features = []Feature{{
	Name: "copy of a Java master's compacted topics", Loss: "values that have left the CommitLog are lost",
	MasterAttributes: []string{"cleanup.policy=COMPACTION"},
}, {
	Name: "tiered store", Loss: "messages that have left the CommitLog are lost",
	TopicFile: "config/tieredStoreMetadata.json", MasterKeys: []string{"messageStorePlugIn=TieredMessageStore"},
}, {
	Name: "consume queues in RocksDB",
	Loss: "a queue whose messages have all expired continues at its consumers' highest offset, and such an LMQ at 0",

	Databases: []string{"consumequeue", "consumequeue_rocksdb"},
}, {
	Name: "metadata in RocksDB", Loss: "topics, groups and offsets are lost unless they were just exported to JSON",
	Databases: []string{
		"config/topics", "config/subscriptionGroups", "config/consumerOffsets", "config/metadata", "config/rdb",
	},
}, {
	Name: "users in RocksDB", Loss: "users and rules are lost unless mqadmin copyUser and copyAcl have copied them",
	Databases: []string{"config/users", "config/acls"},
}, {
	Name: "timers or transactions in RocksDB", Loss: "those that are pending are never delivered",
	Databases: []string{"rocksdbstore"}, MasterKeys: []string{"timerRocksDBEnable=true", "transRocksDBEnable=true"},
}, {
	Name: "POP state in RocksDB",
	Loss: "unacknowledged messages are not delivered again unless mqadmin exportPopRecord has run on the Java broker",

	Databases: []string{"kvStore"}, MasterKeys: []string{"popConsumerKVServiceEnable=true"},
}}

// ErrLastKey refuses a QUERY_MESSAGE that asks for a further page.
var ErrLastKey = code.New(code.InvalidParameter,
	"the field lastKey is not supported: Castor has no paged index in RocksDB")

func find(match func(*Feature) bool) *Feature {
	for i := range Features {
		if match(&Features[i]) {
			return &Features[i]
		}
	}
	return nil
}

// Property returns the refusal of a message that has the property, or nil. It allocates only a refusal.
func Property(name []byte) error {
	// A Java broker would take these properties for the offsets of the record (DispatchRequest).
	if string(name) != message.PropInnerNum && string(name) != message.PropInnerBase {
		return nil
	}
	return code.New(code.MessageIllegal,
		"the property %s is not supported: Castor has no batches packed by clients", string(name))
}

func matches(patterns []string, key, value string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		name, text, _ := strings.Cut(pattern, "=")
		return key == name && strings.Contains(strings.ToLower(value), strings.ToLower(text))
	})
}

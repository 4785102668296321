package state

import "strconv"

// Kind tells what a change does. The numbers are on disk: they are never given a second meaning. 6, 16 to 18 and 20 belonged
// to kinds that nothing ever made.
type Kind uint8

// The kinds of change. Each is made by the function of the same name.
const (
	KindTopicPut       Kind = 1
	KindTopicDelete    Kind = 2
	KindGroupPut       Kind = 3
	KindGroupDelete    Kind = 4
	KindOffsetPut      Kind = 5
	KindResetPut       Kind = 7
	KindResetTake      Kind = 8
	KindLockPut        Kind = 9
	KindLockDelete     Kind = 10
	KindDelayOffsetPut Kind = 11
	KindRequestModePut Kind = 12
	KindFilterPut      Kind = 13
	KindFilterDead     Kind = 14
	KindForbiddenPut   Kind = 15
	KindDeletedBefore  Kind = 19
	KindUserOp         Kind = 22
	KindPopOp          Kind = 23
	KindPopOffset      Kind = 24
	KindColdOp         Kind = 25

	KindColdReadLimitPut Kind = 26
	KindQueueMappingPut  Kind = 27
	KindCarriedPut       Kind = 28
	KindExpiredPut       Kind = 29
	KindEmptiedPut       Kind = 30
	KindCompactionStart  Kind = 31
	KindCompactionOp     Kind = 32
	KindLiteOp           Kind = 33
	KindLogExpiredPut    Kind = 34
	KindMark             Kind = 35
	KindDefinitionOp     Kind = 36
	KindSettingPut       Kind = 37
	KindHistoryPut       Kind = 38
	KindKeptPut          Kind = 39
	KindRestoredPut      Kind = 40
	KindQueueUnits       Kind = 41
	KindSubscriptionPut  Kind = 42
	KindKeepFromPut      Kind = 43
	KindGracePut         Kind = 44
	KindFilteredPut      Kind = 45
	KindUnsubscribe      Kind = 46
	KindProcessPut       Kind = 47
	KindOwnerPut         Kind = 48

	kindEnd Kind = 49
)

// Versioned names a table that has a DataVersion of its own.
type Versioned uint8

const (
	unversioned Versioned = iota

	VersionTopics
	VersionGroups
	VersionOffsets
	VersionDelayOffsets

	versionedEnd
)

// field is one encoded part of a change.
type field uint8

const (
	fieldGroup field = iota
	fieldTopic
	fieldQueueID
	fieldOffset
	fieldClientID
	fieldTimeMs
	fieldBits
	fieldCleanOffsets
	fieldData
	fieldTopicConfig // brings the topic's name with it
	fieldGroupConfig // brings the group's name with it
	fieldRequestMode // brings the topic and the group with it
	fieldFilter      // brings the topic and the group with it
	fieldMapping     // brings the topic with it
)

// kind describes a kind of change. The kinds with a key are rows: such a change puts one row of a table, which lasts until
// a change of the same kind and key replaces it or one without a key removes it.
type kind struct {
	name    string
	fields  []field   // in the order of the encoding
	key     []field   // what identifies the row: at most two names and the queue
	version Versioned // what a changed row of this kind counts in
}

var kinds = [kindEnd]kind{
	KindTopicPut:       {"TopicPut", []field{fieldTopicConfig}, []field{fieldTopic}, VersionTopics},
	KindTopicDelete:    {"TopicDelete", []field{fieldTopic}, nil, 0},
	KindGroupPut:       {"GroupPut", []field{fieldGroupConfig}, []field{fieldGroup}, VersionGroups},
	KindGroupDelete:    {"GroupDelete", []field{fieldGroup, fieldCleanOffsets}, nil, 0},
	KindOffsetPut:      {"OffsetPut", []field{fieldGroup, fieldTopic, fieldQueueID, fieldOffset}, queueKey, VersionOffsets},
	KindResetPut:       {"ResetPut", []field{fieldGroup, fieldTopic, fieldQueueID, fieldOffset}, queueKey, 0},
	KindResetTake:      {"ResetTake", []field{fieldGroup, fieldTopic, fieldQueueID}, nil, 0},
	KindLockPut:        {"LockPut", []field{fieldGroup, fieldTopic, fieldQueueID, fieldClientID, fieldTimeMs}, queueKey, 0},
	KindLockDelete:     {"LockDelete", []field{fieldGroup, fieldTopic, fieldQueueID}, nil, 0},
	KindDelayOffsetPut: {"DelayOffsetPut", []field{fieldQueueID, fieldOffset}, []field{fieldQueueID}, VersionDelayOffsets},
	KindRequestModePut: {"RequestModePut", []field{fieldRequestMode}, []field{fieldTopic, fieldGroup}, 0},
	KindFilterPut:      {"FilterPut", []field{fieldFilter}, []field{fieldTopic, fieldGroup}, 0},
	KindFilterDead:     {"FilterDead", []field{fieldTopic, fieldGroup, fieldTimeMs}, nil, 0},
	KindForbiddenPut:   {"ForbiddenPut", []field{fieldGroup, fieldTopic, fieldBits}, []field{fieldGroup, fieldTopic}, VersionGroups},
	KindDeletedBefore:  {"DeletedBefore", []field{fieldTopic, fieldOffset}, []field{fieldTopic}, 0},
	KindUserOp:         {"UserOp", []field{fieldData}, nil, 0},
	KindColdOp:         {"ColdOp", []field{fieldData}, nil, 0},
	KindPopOp:          {"PopOp", []field{fieldGroup, fieldTopic, fieldQueueID, fieldData}, nil, 0},
	KindPopOffset:      {"PopOffset", []field{fieldGroup, fieldTopic, fieldQueueID, fieldOffset}, nil, 0},

	KindColdReadLimitPut: {"ColdReadLimitPut", []field{fieldGroup, fieldOffset}, []field{fieldGroup}, 0},
	KindQueueMappingPut:  {"QueueMappingPut", []field{fieldMapping}, []field{fieldTopic}, VersionTopics},
	KindCarriedPut:       {"CarriedPut", []field{fieldTopic, fieldQueueID, fieldOffset, fieldGroup}, topicQueueKey, 0},
	KindExpiredPut:       {"ExpiredPut", []field{fieldTopic, fieldQueueID, fieldOffset}, topicQueueKey, 0},
	KindLiteOp:           {"LiteOp", []field{fieldGroup, fieldTopic, fieldData}, nil, 0},
	KindEmptiedPut:       {"EmptiedPut", []field{fieldTopic, fieldQueueID, fieldOffset}, topicQueueKey, 0},
	KindCompactionStart:  {"CompactionStart", []field{fieldTopic}, nil, 0},
	KindCompactionOp:     {"CompactionOp", []field{fieldTopic, fieldData}, nil, 0},
	KindLogExpiredPut:    {"LogExpiredPut", []field{fieldOffset}, []field{}, 0},
	KindMark:             {"Mark", nil, nil, 0},
	KindDefinitionOp:     {"DefinitionOp", []field{fieldData}, nil, 0},
	KindSettingPut:       {"SettingPut", []field{fieldGroup, fieldData}, []field{fieldGroup}, 0},
	KindHistoryPut:       {"HistoryPut", []field{fieldTopic, fieldGroup, fieldData}, historyKey, 0},
	KindKeptPut:          {"KeptPut", []field{fieldTopic, fieldGroup, fieldQueueID, fieldData}, keptKey, 0},
	KindRestoredPut:      {"RestoredPut", []field{fieldTopic, fieldData}, []field{fieldTopic}, 0},
	KindQueueUnits:       {"QueueUnits", []field{fieldTopic, fieldQueueID, fieldOffset, fieldData}, nil, 0},
	KindKeepFromPut:      {"KeepFromPut", []field{fieldTopic, fieldQueueID, fieldOffset}, topicQueueKey, 0},
	KindGracePut:         {"GracePut", []field{fieldGroup, fieldTopic, fieldData}, groupTopicKey, 0},
	KindFilteredPut:      {"FilteredPut", []field{fieldGroup, fieldTopic, fieldQueueID, fieldData}, queueKey, 0},
	KindProcessPut:       {"ProcessPut", []field{fieldGroup, fieldData}, []field{fieldGroup}, 0},
	KindOwnerPut:         {"OwnerPut", []field{fieldTopic, fieldQueueID, fieldData}, topicQueueKey, 0},
	KindUnsubscribe:      {"Unsubscribe", groupTopicKey, nil, 0},
	KindSubscriptionPut:  {"SubscriptionPut", []field{fieldGroup, fieldTopic, fieldData}, groupTopicKey, 0},
}

var groupTopicKey = []field{fieldGroup, fieldTopic}

var topicQueueKey = []field{fieldTopic, fieldQueueID}

// historyKey holds the id of an entry and its caller.
var historyKey = []field{fieldTopic, fieldGroup}

// keptKey holds the subject of a deletion, its id, and the number of a part.
var keptKey = []field{fieldTopic, fieldGroup, fieldQueueID}

var queueKey = []field{fieldGroup, fieldTopic, fieldQueueID}

// known tells whether k has a meaning.
func (k Kind) known() bool { return k < kindEnd && kinds[k].name != "" }

// isRow tells whether a change of this kind puts a row.
func (k Kind) isRow() bool { return k.known() && kinds[k].key != nil }

// String returns the name of the kind.
func (k Kind) String() string {
	if !k.known() {
		return "kind " + strconv.Itoa(int(k))
	}
	return kinds[k].name
}

// rowKey returns what identifies the row that c puts.
func (c *Change) rowKey() key {
	var (
		k     key
		names [2]string
		n     int
	)
	for _, f := range kinds[c.Kind].key {
		switch f {
		case fieldQueueID:
			k.queueID = c.QueueID
			continue
		case fieldGroup:
			names[n] = c.Group
		case fieldTopic:
			names[n] = c.Topic
		}
		n++
	}
	k.first, k.second = names[0], names[1]
	return k
}

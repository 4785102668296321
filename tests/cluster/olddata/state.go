package olddata

import (
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/header"
)

// The administrator of a group that has users.
const (
	Admin         = "root"
	AdminPassword = "root-pw"
)

const segmentBytes = 256 << 10

// BrokerKeys returns the keys that Write needs on the brokers of a release. They also need cold
// storage if HasUsersAndCold says so.
func BrokerKeys(level format.Level) testcluster.Keys {
	keys := testcluster.Keys{
		"mappedFileSizeCommitLog": "262144", "cleanResourceInterval": "100",
		"deleteWhen":          "0;1;2;3;4;5;6;7;8;9;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
		"recallMessageEnable": "true", "transactionCheckMax": "1000", "coldStoreReadTimeout": "30000",
		"compactionScheduleInternal": "1000", "compactionMappedFileSize": "65536",
		"compactionCqMappedFileSize": "4600",
	}
	if !HasUsersAndCold(level) {
		return keys
	}
	return testcluster.Merge(keys, testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser":               `{"username":"` + Admin + `","password":"` + AdminPassword + `"}`,
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-pw"}`,
	})
}

// HasUsersAndCold reports whether the release of a level has access control, cold storage and
// backups.
func HasUsersAndCold(level format.Level) bool { return level >= 2 }

// State is what Check must know of a Write.
type State struct {
	// Level is the highest format level of the release.
	Level format.Level
	// Records describes the messages of each queue, by topic, as the release has served them.
	Records map[string][][]string

	ColdEnd      int64   // The log below this offset is only in cold storage.
	LockedMs     int64   // When a queue was locked.
	DelayedDueMs int64   // When the message at a delay level and the retry are due.
	TimersDueMs  []int64 // Ascending.
	Halves       map[string]Half
	Pops         map[string]header.PopMessageResponse // By consumer group.
}

// Half identifies a transactional message.
type Half struct {
	QueueOffset, LogOffset int64
	TransactionID          string
}

// kind is a kind of state. Its check may use the state up, so it runs once.
type kind struct {
	since        format.Level
	write, check func(*Group, *State)
}

// kinds are written and checked in this order.
var kinds = []kind{
	{3, writeCompacted, checkCompacted}, // The next kind deletes its part of the log.
	{2, writeCold, checkCold},
	{1, writeMessages, checkMessages},
	{1, writeTopics, checkTopics},
	{1, writeGroups, checkGroups},
	{1, writeOffsets, checkOffsets},
	{1, writeSubscription, checkSubscription},
	{1, writeDelays, checkDelays},
	{2, writeTimers, checkTimers},
	{2, writeTransactions, checkTransactions},
	{2, writeLeases, checkLeases},
	{2, writeUsers, checkUsers},
	{2, writeDeduplicated, checkDeduplicated},
	{2, writeColdLimit, checkColdLimit},
	{3, writeLite, checkLite},
	{3, writeLMQs, checkLMQs},
	{3, writeStatic, checkStatic},
	{3, writeEmptied, checkEmptied},
	{3, writeQuotas, checkQuotas},
	{4, writeSetting, checkSetting},
	{4, writeReset, checkReset},
	{5, writeDeletions, checkDeletions},
	{5, writeKeyed, checkKeyed},
	{3, writeAttributes, checkAttributes},
	{7, writeUnsubscribed, checkUnsubscribed},
	{1, writeLock, checkLock}, // It lasts only a minute.
}

// Write gives a new group every kind of state of the release whose highest format level is given.
func Write(g *Group, level format.Level) *State {
	s := &State{
		Level: level, Records: map[string][][]string{}, Halves: map[string]Half{},
		Pops: map[string]header.PopMessageResponse{},
	}
	for _, k := range kinds {
		if level >= k.since {
			k.write(g, s)
		}
	}
	noteRecords(g, s)
	return s
}

// Check requires the state of a Write, and that it can be used. It must begin within Patience of
// the Write.
func Check(g *Group, s *State) {
	CheckRecords(g, s)
	for _, k := range kinds {
		if s.Level >= k.since {
			k.check(g, s)
		}
	}
}

// Patience is the time for which the leases last.
const Patience = 30 * time.Minute

// LastDue is the time after a Write by which all that waits is due.
const LastDue = 2*time.Hour + time.Minute

// CheckDue follows Check once LastDue has passed, and requires all that has waited.
func CheckDue(g *Group, s *State) {
	CheckRecords(g, s)
	checkDelays(g, s)
	if s.Level >= 2 {
		checkTimers(g, s)
	}
}

package adminext

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/remoting/header"
)

// BrokerStatus is the decoded response to GET_BROKER_RUNTIME_INFO.
//
// On the wire the status is a table of strings, which Apache RocketMQ wrote for people: the free
// space and the uptime stand inside sentences, and a rate is a list of three numbers. Scripts read
// that table, so it cannot change. DecodeBrokerStatus is the only code that takes such values apart,
// and tools make their decisions from the fields below.
//
// Every release lacks some keys. A float64 that is missing or malformed is NaN, an Opt is unset, and
// any other field has its zero value.
type BrokerStatus struct {
	// Table is the response as it came, for commands that print it. It is nil if there was none.
	Table StatusTable

	IsCastor      bool
	CastorVersion string // Empty in Castor's early releases.
	ApacheVersion string // The release that the broker is or imitates, such as "5.5.0".
	Pod           pod.Pod
	BootMs        int64
	Uptime        time.Duration // Negative if it is unknown.

	// Active and Inactive are both false for a release that does not say.
	Active, Inactive bool
	// CutOff is true for a replica that reaches no working master, while other replicas have one or may have one.
	CutOff bool
	// Each of these is empty, or the broker's own words for an operator.
	NotReady, Sick, SendRefusal, LostTail, RetentionHeld string

	// These say where a replica differs from the settings of its group, or are empty.
	SettingsOfFile, SettingsUnapplied, SettingsUnlogged, WeakProtection string
	// Unedited has the values of the file, defaults included, that a command has overridden.
	Unedited StatusTable
	// SettingsUnknown is as in conf.Leftovers.
	SettingsUnknown string

	Guarantee    string      // What an acknowledgement means.
	Retirement   string      // The name of a Stage other than Serving, or empty.
	Controllers  string      // The addresses that the broker has learned, with semicolons.
	ReplicaNotes StatusTable // What a master says of its replicas, by id.

	ReplicaZones StatusTable // By id, also of the replicas that are down.
	ZoneBehindMs StatusTable // On a master, by zone.
	// NewestRecordMs and WasInSync are set in a group with zones. The latter is as of the last role that it learned.
	NewestRecordMs int64
	WasInSync      bool

	FormatLevel       header.Opt[int64]
	MaxFormatLevel    int64
	HeartbeatElection string // See HeartbeatElectionKey.
	UpgradeUnfinished bool

	OldestMessageMs              int64
	LogStart, LogEnd             header.Opt[int64]
	UnconfirmedBytes             header.Opt[int64]
	LogDiskRatio, QueueDiskRatio float64
	FreeSpace                    string // A rounded size with its unit, such as "1.5 GiB".
	// These are keyed by the path of a folder of the log.
	FolderRatios, FolderSegments, FailedFolders StatusTable
	// These are keyed by the name of a service that pins the log.
	PinnedOffsets, OverdueMs StatusTable
	// TopicBytes estimates the space in the log of those of the largest topics that the user may
	// see. It is empty unless a disk is above MaxDiskRatio.
	TopicBytes StatusTable

	EscapeWaiting header.Opt[int64] // Set on an acting master: the due messages that wait.
	JavaCopyAgeMs header.Opt[int64] // Set on the slave of a Java master.

	Cold ColdStatus
}

// ColdStatus describes a broker's cold storage.
type ColdStatus struct {
	Used, Failing, Restoring      bool
	Path, Conflict, BadObjectKeys string
	Check                         ColdCheck
	CheckCause                    string
	Failure                       string // The cause of Failing. Earlier releases only log it.

	Segments, Bytes, BacklogBytes                   header.Opt[int64]
	GivenUpBytes                                    int64
	InheritedSegments, BadObjects, UncheckedObjects int64
	ReservedHours                                   int64 // Negative means for ever.
}

// ColdCheck is the outcome of a trial of the access to cold storage.
type ColdCheck string

// The outcomes other than success.
const (
	ColdPending ColdCheck = "pending"
	ColdWarning ColdCheck = "warning"
	ColdFailed  ColdCheck = "failed"
)

// TopicBytesPrefix precedes the name of a topic in the keys of BrokerStatus.TopicBytes.
const TopicBytesPrefix = "topicLogBytes_"

// The keys of a broker with zones. A replica's id or a zone follows a prefix.
const (
	ReplicaZonePrefix = "replicaZone."
	ZoneBehindPrefix  = "zoneBehindMillis."
	NewestRecordKey   = "newestRecordTimestamp"
	WasInSyncKey      = "wasInSync"
)

// UptimeFormat is the sentence in which brokers state their uptime.
const UptimeFormat = "[ %d days, %d hours, %d minutes, %d seconds ]"

// CutOffKey is the key of BrokerStatus.CutOff.
const CutOffKey = "cutOff"

// DecodeBrokerStatus decodes the table of any release of Castor or Apache RocketMQ.
func DecodeBrokerStatus(t StatusTable) BrokerStatus {
	s := BrokerStatus{
		Table: t, CastorVersion: t[version.Key], BootMs: t.Int("bootTimestamp").V, Uptime: -1,
		Active: t["brokerActive"] == "true", Inactive: t["brokerActive"] == "false", CutOff: t[CutOffKey] == "true",
		NotReady: t["notReady"], Sick: t["sick"], SendRefusal: t["sendRefusal"], LostTail: t["lostTail"],
		RetentionHeld: t["retentionHeld"], Retirement: t["retirement"], Controllers: t["controllers"],
		ReplicaNotes: t.under("replicaNote."), Unedited: t.under("uneditedSetting."),

		ReplicaZones: t.under(ReplicaZonePrefix), ZoneBehindMs: t.under(ZoneBehindPrefix),
		NewestRecordMs: t.Int(NewestRecordKey).V, WasInSync: t[WasInSyncKey] == "true",

		SettingsUnknown: t["settingsUnknown"],
		SettingsOfFile:  t["settingsOfFile"], SettingsUnapplied: t["settingsUnapplied"],
		SettingsUnlogged: t["settingsUnlogged"], WeakProtection: t["weakProtection"],

		FormatLevel: t.Int("formatLevel"), MaxFormatLevel: t.Int(MaxLevelKey).V,
		HeartbeatElection: t[HeartbeatElectionKey], UpgradeUnfinished: t[UnfinishedKey] != "",

		LogStart: t.Int("commitLogMinOffset"), OldestMessageMs: t.Int("earliestMessageTimeStamp").V,
		LogEnd: t.Int("commitLogMaxOffset"), UnconfirmedBytes: t.Int("dispatchBehindBytes"),
		LogDiskRatio: t.Float("commitLogDiskRatio"), QueueDiskRatio: t.Float("consumeQueueDiskRatio"),
		FolderRatios: t.under("commitLogDiskRatio_"), FolderSegments: t.under("commitLogSegments_"),
		FailedFolders: t.under("commitLogFailed_"),
		PinnedOffsets: t.under("pinnedOffset_"), OverdueMs: t.under("retentionHeldMillis_"),
		TopicBytes: t.under(TopicBytesPrefix),

		EscapeWaiting: t.Int("escapeWaitingMessages"), JavaCopyAgeMs: t.Int("javaCopyAgeMillis"),
		Cold: decodeCold(t),
	}
	s.Pod, _ = pod.Parse(t[pod.Field])
	s.Guarantee, s.IsCastor = t["acknowledged"] // Every release of Castor has this key.
	if number, ok := strings.CutPrefix(t["brokerVersionDesc"], "V"); ok {
		s.ApacheVersion = strings.ReplaceAll(number, "_", ".")
	}
	_, s.FreeSpace, _ = strings.Cut(strings.TrimSuffix(t["commitLogDirCapacity"], "."), ", Free : ")
	var days, hours, minutes, seconds time.Duration
	if _, err := fmt.Sscanf(t["runtime"], UptimeFormat, &days, &hours, &minutes, &seconds); err == nil {
		s.Uptime = (24*days+hours)*time.Hour + minutes*time.Minute + seconds*time.Second
	}
	return s
}

func decodeCold(t StatusTable) ColdStatus {
	check, cause, _ := strings.Cut(t["coldStoreCheck"], ": ")
	return ColdStatus{
		Used: t["coldStoreSegments"] != "", Failing: t["coldStoreFailing"] == "true",
		Restoring: t["coldStoreRestoring"] == "true", Check: ColdCheck(check), CheckCause: cause,
		Path: t["coldStorePath"], Conflict: t["coldStoreConflict"], BadObjectKeys: t["coldStoreBadObjectKeys"],
		Segments: t.Int("coldStoreSegments"), Bytes: t.Int("coldStoreBytes"), Failure: t["coldStoreFailure"],
		BacklogBytes: t.Int("coldStoreBacklogBytes"), GivenUpBytes: t.Int("coldStoreGivenUpBytes").V,
		InheritedSegments: t.Int("coldStoreInheritedSegments").V, BadObjects: t.Int("coldStoreBadObjects").V,
		UncheckedObjects: t.Int("coldStoreUncheckedObjects").V, ReservedHours: t.Int("coldStoreReservedHours").V,
	}
}

// LacksZone reports whether the broker is a master that acknowledges nothing for want of a zone.
func (s *BrokerStatus) LacksZone() bool { return strings.Contains(s.Guarantee, "minInSyncZones") }

// StatusTable holds values as a server sends them: its status, a part of that, or its configuration.
type StatusTable map[string]string

// Int returns a whole number, which is unset if it is missing or malformed.
func (t StatusTable) Int(key string) header.Opt[int64] {
	n, err := strconv.ParseInt(t[key], 10, 64)
	if err != nil {
		return header.Opt[int64]{}
	}
	return header.Some(n)
}

// Float returns a finite number, or NaN. Of the three numbers of a rate it returns the first, which
// covers the last ten seconds.
func (t StatusTable) Float(key string) float64 {
	first, _, _ := strings.Cut(strings.TrimSpace(t[key]), " ")
	n, err := strconv.ParseFloat(first, 64)
	if err != nil || math.IsInf(n, 0) {
		return math.NaN()
	}
	return n
}

// under returns the values whose keys have a prefix, by the rest of the key.
func (t StatusTable) under(prefix string) StatusTable {
	part := StatusTable{}
	for key, value := range t {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			part[rest] = value
		}
	}
	return part
}

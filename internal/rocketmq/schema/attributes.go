package schema

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/base/typed"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// Names of attributes.
const (
	MessageType      = "message.type"
	DedupWindow      = "dedup.window.seconds"
	Reserve          = "reserve.time"
	KeepUnread       = "keep.unread"
	KeepFor          = "keep.for"
	MemberProtection = "member.protection"
	LagAlerts        = "lag.alerts"
	PriorityFactor   = "priority.factor"
	OrderBy          = "order.by"
	MessageModel     = "message.model"
)

// Each of these attributes turns one alert about a consumer group on or off.
const (
	AlertsLagging       = "alerts.lagging"
	AlertsUnread        = "alerts.unread"
	AlertsExpiring      = "alerts.expiring"
	AlertsMissed        = "alerts.missed"
	AlertsUnreadable    = "alerts.unreadable"
	AlertsSubscriptions = "alerts.subscriptions"
	AlertsClientID      = "alerts.client.id"
	AlertsOrder         = "alerts.order"
	AlertsFailing       = "alerts.failing"
	AlertsFilter        = "alerts.filter"
	AlertsDeadLetters   = "alerts.dead.letters"
)

// Broadcasts reports whether each gRPC consumer of a group gets every message. Lite topics have
// their own model.
func Broadcasts(groupAttributes map[string]string) bool {
	return groupAttributes[MessageModel] == "broadcasting" && groupAttributes[LiteParent] == ""
}

// KeepsUnread reports whether a topic keeps its messages while a consumer group is owed them.
func KeepsUnread(topicAttributes map[string]string) bool {
	if given := topicAttributes[KeepUnread]; given != "" {
		return strings.EqualFold(given, "true")
	}
	return topicAttributes[KeepFor] != ""
}

// GroupSeparator stands between the names in KeepFor, because a comma separates attributes.
const GroupSeparator = ";"

// maxKeptFor bounds the names in KeepFor.
const maxKeptFor = 64

// KeptFor returns the only consumer groups for which a topic keeps messages, or nil if it names none.
func KeptFor(topicAttributes map[string]string) []string {
	if !KeepsUnread(topicAttributes) || topicAttributes[KeepFor] == "" {
		return nil
	}
	return strings.Split(topicAttributes[KeepFor], GroupSeparator)
}

// KeptForOthers returns KeptFor without one consumer group, as the value of the flag -keep-for.
func KeptForOthers(topicAttributes map[string]string, group string) string {
	return strings.Join(slices.DeleteFunc(KeptFor(topicAttributes), func(g string) bool { return g == group }), ",")
}

// NamesReader reports whether KeptFor has a consumer group.
func NamesReader(topicAttributes map[string]string, group string) bool {
	return slices.Contains(KeptFor(topicAttributes), group)
}

// KeepsFor reports whether a topic keeps the messages that a consumer group is owed.
func KeepsFor(topicAttributes map[string]string, group string) bool {
	keepsForAll := topicAttributes[KeepFor] == "" && KeepsUnread(topicAttributes)
	return keepsForAll || NamesReader(topicAttributes, group)
}

func checkKeptFor(text string) error {
	groups := strings.Split(text, GroupSeparator)
	if len(groups) > maxKeptFor {
		return code.New(code.SystemError, "%s can name at most %d consumer groups", KeepFor, maxKeptFor)
	}
	for _, group := range groups {
		if ValidateGroup(group) != nil || rocketmq.IsSystemGroup(group) {
			return code.New(code.SystemError, "%s names %.130q, which cannot be a consumer group", KeepFor, group)
		}
	}
	return nil
}

// OrdersByKey reports whether the ordered pops of a consumer group keep only the order of each sharding key.
func OrdersByKey(groupAttributes map[string]string) bool { return groupAttributes[OrderBy] == "key" }

// The attributes of lite topics' parents and of their groups (Java: LiteMetadataUtil).
const (
	LiteExpiration    = "lite.topic.expiration"
	LiteParent        = "lite.bind.topic"
	LiteModel         = "lite.sub.model"
	LiteRewindEvicted = "lite.sub.reset.offset.exclusive"
	LiteRewindLeft    = "lite.sub.reset.offset.unsubscribe"
	LiteClientQuota   = "lite.sub.client.quota"
	LiteClientEvents  = "lite.sub.client.max.event.cnt"
	LiteWildcard      = "lite.sub.wildcard"
)

// maxLiteMinutes is the longest expiration of lite topics.
const maxLiteMinutes = 30 * 24 * 60

// Attribute defines the legal values of one attribute (Java: TopicAttributes).
type Attribute struct {
	Immutable bool     // can only be set at creation
	values    []string // nil means any int64 of at least minimum
	anyCase   bool     // the values are stored in lower case, however they are given
	isList    bool     // commas may stand for GroupSeparator
	minimum   int64
	maximum   int64              // 0 means no limit
	unit      string             // of a number, as package typed names it
	text      func(string) error // replaces values and the range
}

// TopicAttributes lists the attributes of topics.
var TopicAttributes = map[string]Attribute{
	"queue.type":              {Immutable: true, values: []string{"BatchCQ", "SimpleCQ"}},
	rocketmq.CleanupAttribute: {Immutable: true, values: []string{"DELETE", "COMPACTION"}},
	DedupWindow:               {minimum: 0, unit: typed.Seconds},
	MessageType: {values: []string{
		"UNSPECIFIED", "MIXED", "TRANSACTION", "FIFO", "DELAY", "NORMAL", "PRIORITY", "LITE",
	}},
	Reserve:        {minimum: -1, unit: typed.Hours},
	KeepUnread:     {text: checkBoolean},
	KeepFor:        {text: checkKeptFor, isList: true},
	LiteExpiration: {minimum: -1, maximum: maxLiteMinutes, unit: typed.Minutes},

	rocketmq.ProtectionAttribute: {text: checkBoolean},
}

// GroupAttributes lists the attributes of consumer groups.
var GroupAttributes = map[string]Attribute{
	MemberProtection: {text: checkBoolean},
	LagAlerts:        {text: checkBoolean},
	OrderBy:          {values: []string{"queue", "key"}, anyCase: true},
	MessageModel:     {values: []string{"clustering", "broadcasting"}, anyCase: true},

	AlertsLagging:       {text: checkBoolean},
	AlertsUnread:        {text: checkBoolean},
	AlertsExpiring:      {text: checkBoolean},
	AlertsMissed:        {text: checkBoolean},
	AlertsUnreadable:    {text: checkBoolean},
	AlertsSubscriptions: {text: checkBoolean},
	AlertsClientID:      {text: checkBoolean},
	AlertsOrder:         {text: checkBoolean},
	AlertsFailing:       {text: checkBoolean},
	AlertsFilter:        {text: checkBoolean},
	AlertsDeadLetters:   {text: checkBoolean},

	PriorityFactor:    {maximum: 100},
	LiteParent:        {text: ValidateTopic},
	LiteModel:         {values: []string{"Shared", "Exclusive"}},
	LiteRewindEvicted: {text: checkBoolean},
	LiteRewindLeft:    {text: checkBoolean},
	LiteClientQuota:   {minimum: -1, maximum: math.MaxInt32},
	LiteClientEvents:  {minimum: 10, maximum: math.MaxInt32},
	LiteWildcard:      {text: CheckWildcard},
}

// IsList reports whether a value has several items, with GroupSeparator between them.
func (a *Attribute) IsList() bool { return a.isList }

// Stored returns a value as it is stored, which for a time such as 7d is the bare number.
func (a *Attribute) Stored(value string) string {
	if a.isList {
		return strings.NewReplacer(", ", GroupSeparator, ",", GroupSeparator).Replace(value)
	}
	if a.anyCase {
		return strings.ToLower(value)
	}
	if n, ok := typed.Number(value, a.unit); ok && a.unit != "" {
		return strconv.FormatInt(n, 10)
	}
	return value
}

// Check validates a value in its stored form.
func (a *Attribute) Check(value string) error {
	if a.text != nil {
		return a.text(value)
	}
	if a.values != nil && !slices.Contains(a.values, value) {
		return code.New(code.SystemError, "value is not in set: [%s]", strings.Join(a.values, ", "))
	}
	if a.values == nil {
		maximum := cmp.Or(a.maximum, math.MaxInt64)
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < a.minimum || n > maximum {
			hint := ""
			if a.unit != "" {
				hint = "; want " + typed.Want(a.unit, "")
			}
			return code.New(code.SystemError, "value is not in range(%d, %d)%s", a.minimum, maximum, hint)
		}
	}
	return nil
}

// IsPattern reports whether a value of LiteWildcard selects lite topics by their names.
func IsPattern(text string) bool { return strings.ContainsAny(text, "*?") }

// CheckWildcard validates a value of LiteWildcard.
func CheckWildcard(text string) error {
	illegal := func(r rune) bool { return r != '*' && r != '?' && rocketmq.IllegalInLiteName(r) }
	badPattern := IsPattern(text) && strings.ContainsFunc(text, illegal)
	if len(text) > MaxGroupTopicLen || badPattern {
		return code.New(code.SystemError, "a pattern in %s has at most %d letters, digits, -, _, * and ?",
			LiteWildcard, MaxGroupTopicLen)
	}
	return nil
}

func checkBoolean(text string) error {
	if !strings.EqualFold(text, "true") && !strings.EqualFold(text, "false") {
		return code.New(code.SystemError, "boolean attribute format is wrong.")
	}
	return nil
}

package adminext

import "strings"

// The kinds of subject. A subject is its kind followed by a name.
const (
	TopicSubject  = "Topic:"
	GroupSubject  = "Group:"
	UserSubject   = "User:"
	BrokerSubject = "Broker:" // The name is that of a broker group.
)

// Action says what has happened to the subject of an event.
type Action string

// The actions. Requested is that of a request whose effect has no values. Unconfirmed means that
// the request has timed out, and may have taken effect.
const (
	Created     Action = "created"
	Changed     Action = "changed"
	Deleted     Action = "deleted"
	Requested   Action = "requested"
	Unconfirmed Action = "unconfirmed"
)

// Event is an administrative change of one subject in one broker group.
type Event struct {
	TimeMs int64 `json:"timeMs"`
	// User is empty unless the request has proved it.
	User string `json:"user"`
	// Address is that of the client, and Replica that of the broker which has served it.
	Address string `json:"address"`
	Replica string `json:"replica"`
	Request string `json:"request"`
	Action  Action `json:"action"`
	Subject string `json:"subject"`
	// Topic is set if the change concerns a consumer group in that topic.
	Topic   string        `json:"topic,omitempty"`
	Changes []ValueChange `json:"changes,omitempty"`
	// Omitted counts the further values that have changed.
	Omitted int `json:"omitted,omitempty"`
	// Error is set if the request has failed after this change.
	Error string `json:"error,omitempty"`
}

// ValueChange is the change of one value. An empty text stands for no value.
type ValueChange struct {
	Key string `json:"key"`
	Old string `json:"old"`
	New string `json:"new"`
}

// MaxHistoryEvents bounds the events of one response.
const MaxHistoryEvents = 10_000

// HistoryQuery is the body of GET_HISTORY. A zero field selects all events.
type HistoryQuery struct {
	// Subject is a subject, or a name without its kind. A final * stands for any text.
	Subject string `json:"subject"`
	User    string `json:"user"`
	// The events are those from SinceMs to before UntilMs.
	SinceMs int64 `json:"sinceMs"`
	UntilMs int64 `json:"untilMs"`
	// Limit is the number of events, of which the newest are chosen.
	Limit int `json:"limit"`
}

// Selects reports whether an event is one that the query asks for.
func (q *HistoryQuery) Selects(e *Event) bool {
	otherUser := q.User != "" && q.User != e.User
	tooLate := q.UntilMs != 0 && e.TimeMs >= q.UntilMs
	if otherUser || e.TimeMs < q.SinceMs || tooLate {
		return false
	}
	if q.Subject == "" || q.names(e.Subject) {
		return true
	}
	return e.Topic != "" && q.names(TopicSubject+e.Topic)
}

func (q *HistoryQuery) names(subject string) bool {
	_, name, _ := strings.Cut(subject, ":")
	if prefix, ok := strings.CutSuffix(q.Subject, "*"); ok {
		matchesWithType := strings.Contains(prefix, ":") && strings.HasPrefix(subject, prefix)
		return strings.HasPrefix(name, prefix) || matchesWithType
	}
	return q.Subject == subject || q.Subject == name
}

// History is the response to GET_HISTORY.
type History struct {
	Events []Event `json:"events"` // The newest comes first.
	// More is set if the query selects older events too.
	More bool `json:"more"`
}

// DecisionField marks a NOTIFY_BROKER_ROLE_CHANGED that also has a Decision for the history, as
// JSON.
const DecisionField = "castorDecision"

// Decision is a change of a broker group that a person has asked the controllers for.
type Decision struct {
	// User, Address and Request are those of Event.
	User    string `json:"user"`
	Address string `json:"address"`
	Request string `json:"request"`
	// Before and After have the values that it concerns.
	Before map[string]string `json:"before"`
	After  map[string]string `json:"after"`
}

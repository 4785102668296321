// Package usage is the extension of LIST_OWN_TOPICS by which a broker says how much its topics
// hold.
package usage

import (
	"github.com/castor-mq/castor/internal/base/cmdline"
)

// Field in LIST_OWN_TOPICS has the name of a topic, or All. The answer is then a JSON object with a
// Topic for each name. A broker that does not know the field answers with the array of names.
const Field = "castorUsage"

// All is the value of Field for every topic that the user may see.
const All = "*"

// Topic describes the messages of a topic that a broker has in its consume queues and does not
// hide.
type Topic struct {
	Messages int64 `json:"messages,omitempty"`
	// Bytes estimates their size as records in one replica's log.
	Bytes int64 `json:"bytes,omitempty"`
	// PerSecond is the number of messages stored each second, averaged over the last minute.
	PerSecond float64 `json:"perSecond,omitempty"`
	// Warning names the unread messages that a shorter retention is about to hide.
	Warning string `json:"warning,omitempty"`
	// Kept is set if keep.unread is in force.
	Kept *Kept `json:"kept,omitempty"`
}

// Add adds the share of another broker group.
func (t *Topic) Add(other Topic) {
	t.Messages += other.Messages
	t.Bytes += other.Bytes
	t.PerSecond += other.PerSecond
	if t.Warning != "" && other.Warning != "" {
		t.Warning += "; on another broker group, "
	}
	t.Warning += other.Warning
	if t.Kept == nil {
		t.Kept = other.Kept
	} else if other.Kept != nil {
		t.Kept = new(t.Kept.plus(*other.Kept))
	}
}

// Kept describes the unread messages of a topic with keep.unread, with their retries and dead letters.
type Kept struct {
	Messages int64 `json:"messages"`
	Bytes    int64 `json:"bytes"`
	// Unprotected counts the older unread messages that expire as usual.
	Unprotected int64 `json:"unprotected"`
	// Fullness is the part of the share that counts against the topic. Its sends are refused above 1.
	Fullness float64 `json:"fullness"`
	// Behind is the consumer group of the largest backlog. DeadLetters says that it consists of those.
	Behind      string `json:"behind,omitempty"`
	DeadLetters bool   `json:"deadLetters,omitempty"`
	// Others lists the further groups of keep.for. Alone means that the topic keeps messages for only one group.
	Others string `json:"others,omitempty"`
	Alone  bool   `json:"alone,omitempty"`
}

// plus returns the sum, with the cause of the fuller broker group.
func (k Kept) plus(other Kept) Kept {
	if other.Fullness > k.Fullness {
		k, other = other, k
	}
	k.Messages += other.Messages
	k.Bytes += other.Bytes
	k.Unprotected += other.Unprotected
	return k
}

// Reason says why the share is in use.
func (k Kept) Reason(topic string) string {
	switch {
	case k.Messages == 0:
		return "they are timers of " + topic + ", or belong to other topics"
	case k.DeadLetters:
		return "the consumer group " + k.Behind + " has open dead letters"
	case k.Behind != "":
		return "the consumer group " + k.Behind + " is behind in " + topic
	}
	return "no consumer group has read " + topic
}

// Cause is Reason with the advice that frees the share. That gives messages up, so it suits only a share that
// is filling.
func (k Kept) Cause(topic string) string {
	reason := k.Reason(topic)
	turnOff := cmdline.Build("castor topic update %s -keep-unread=false", topic)
	switch {
	case k.Messages == 0:
		return reason
	case k.DeadLetters:
		return reason + "; run castor deadletter resend or dismiss"
	case k.Behind != "":
		remedy := cmdline.Build("castor consumer unsubscribe %s -topic %s", k.Behind, topic)
		if k.Alone { // A topic without readers keeps everything.
			remedy = turnOff
		} else if k.Others != "" {
			remedy = cmdline.Build("castor topic update %s -keep-for %s", topic, k.Others)
		}
		return reason + "; if it no longer reads that, run " + remedy.String()
	}
	return reason + "; if none will, run " + turnOff.String()
}

// FillingShare is the Fullness beyond which a share raises its alert.
const FillingShare = 0.5

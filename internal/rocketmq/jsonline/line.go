// Package jsonline describes a stored message in a line of JSON, from which castor produce and castor site resend
// make its copy.
package jsonline

import (
	"bytes"
	"encoding/json"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/packed"
	"github.com/castor-mq/castor/message"
)

// TimeLayout is that of the times in a line.
const TimeLayout = "2006-01-02T15:04:05.000Z07:00"

// Line is a message as consume -json prints it.
type Line struct {
	Topic    string `json:"topic"`
	Broker   string `json:"broker"`
	Queue    int32  `json:"queue"`
	Offset   int64  `json:"offset"`
	ID       string `json:"id"`
	StoredAt string `json:"storedAt"`
	Attempts int32  `json:"attempts,omitempty"`

	Keys        []string          `json:"keys,omitempty"`
	Tag         string            `json:"tag,omitempty"`
	OrderingKey string            `json:"orderingKey,omitempty"`
	DeliverAt   string            `json:"deliverAt,omitempty"`
	Flag        int32             `json:"flag,omitempty"`
	Properties  map[string]string `json:"properties,omitempty"`
	Content
}

// IsHistory reports whether a property describes one stored message, so that a copy lacks it.
func IsHistory(name string) bool {
	return rocketmq.Resend.Drops([]byte(name)) ||
		name == message.PropUniqueKey || name == rocketmq.PropMinOffset || name == rocketmq.PropMaxOffset
}

// Origin says where a message was found, or to where it was on its way.
type Origin struct {
	Topic, Broker string
	Queue         int32
	Place         rocketmq.Place
	// DueMs is the time of delivery of a message that still waits for it, or 0.
	DueMs int64
}

// Format returns the line of a record. unpackErr says why it has only the compressed body.
func Format(v *message.View, o Origin, zone *time.Location) (text []byte, unpackErr error) {
	format := func(ms int64) string { return time.UnixMilli(ms).In(zone).Format(TimeLayout) }
	copied := rocketmq.Resend.Of(rocketmq.ContentOf(v))
	props := copied.Properties.Map()
	maps.DeleteFunc(props, func(name, _ string) bool { return IsHistory(name) })
	l := Line{
		Topic: o.Topic, Broker: o.Broker, Queue: o.Queue, Offset: o.Place.Offset, ID: idOf(v),
		StoredAt: format(o.Place.StoredMs), Attempts: v.ReconsumeTimes(), Flag: copied.Flag,
		Keys: SplitKeys(props[message.PropKeys]),
		Tag:  props[message.PropTags], OrderingKey: props[message.PropShardingKey], Properties: props,
	}
	l.Content, unpackErr = ContentOf(packed.Body{Data: copied.Body, SysFlag: copied.SysFlag}, props)
	dueText := string(v.Properties().Lookup(message.PropTimerDeliverMs))
	if o.DueMs != 0 {
		l.DeliverAt = format(o.DueMs)
	} else if ms, err := strconv.ParseInt(dueText, 10, 64); err == nil {
		l.DeliverAt = format(ms)
	}
	delete(props, message.PropTags)
	delete(props, message.PropShardingKey)
	if props[message.PropKeys] == strings.Join(l.Keys, " ") { // Further blanks belong to the key of a compacted topic.
		delete(props, message.PropKeys)
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(l) // It has only strings and numbers.
	return out.Bytes(), unpackErr
}

// idOf returns the id that the producer has assigned, or else the offset id.
func idOf(v *message.View) string {
	if id := v.Properties().Lookup(message.PropUniqueKey); len(id) > 0 {
		return string(id)
	}
	return string(message.AppendID(nil, v.StoreHost(), v.PhyOffset()))
}

// SplitKeys returns the words of the property KEYS.
func SplitKeys(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ' ' })
}

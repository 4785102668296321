package static

import (
	"fmt"

	"github.com/castor-mq/castor/remoting/body"
)

// File is the text of a .before or .after file (Java: TopicRemappingDetailWrapper).
type File struct {
	Groups    map[string]body.TopicConfigAndQueueMapping `json:"brokerConfigMap,nonnil"`
	Receivers []string                                   `json:"brokerToMapIn,nonnil"`
	Givers    []string                                   `json:"brokerToMapOut,nonnil"`
	Epoch     int64                                      `json:"epoch"`
	Topic     string                                     `json:"topic"`
	Type      string                                     `json:"type"`
}

// Files describes the layout before and after a change.
func (l *Layout) Files(want []Queue, epoch int64) (before, after *File) {
	before = &File{Groups: l.Stored, Epoch: l.Epoch, Topic: l.Topic, Type: "CREATE_OR_UPDATE"}
	if len(l.Stored) == 0 {
		before.Epoch = epoch - 1
	}
	after = &File{
		Groups: map[string]body.TopicConfigAndQueueMapping{}, Epoch: epoch, Topic: l.Topic, Type: before.Type,
	}
	for group := range l.physicalCounts(want) {
		after.Groups[group] = l.Mapping(group, want, epoch)
	}
	if givers := l.givers(want); len(givers) > 0 {
		after.Type = "REMAPPING"
		after.Givers = givers
		after.Receivers = l.receivers(want)
	}
	return before, after
}

// Layout returns the layout of a topic in a file of either tool.
func (f *File) Layout(topic string) (*Layout, error) {
	if f.Topic != topic {
		return nil, fmt.Errorf("the mapping file describes the topic %q, not %q", f.Topic, topic)
	}
	return NewLayout(topic, f.Groups)
}

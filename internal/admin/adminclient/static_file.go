package adminclient

import (
	"fmt"

	"github.com/castor-mq/castor/remoting/body"
)

// StaticFile is the text of a .before or .after file (Java: TopicRemappingDetailWrapper).
type StaticFile struct {
	Groups    map[string]body.TopicConfigAndQueueMapping `json:"brokerConfigMap,nonnil"`
	Receivers []string                                   `json:"brokerToMapIn,nonnil"`
	Givers    []string                                   `json:"brokerToMapOut,nonnil"`
	Epoch     int64                                      `json:"epoch"`
	Topic     string                                     `json:"topic"`
	Type      string                                     `json:"type"`
}

// Files describes the layout before and after a change.
func (l *StaticLayout) Files(want []StaticQueue, epoch int64) (before, after *StaticFile) {
	before = &StaticFile{Groups: l.Stored, Epoch: l.Epoch, Topic: l.Topic, Type: "CREATE_OR_UPDATE"}
	if len(l.Stored) == 0 {
		before.Epoch = epoch - 1
	}
	after = &StaticFile{
		Groups: map[string]body.TopicConfigAndQueueMapping{}, Epoch: epoch, Topic: l.Topic, Type: before.Type,
	}
	for group := range l.physicalCounts(want) {
		after.Groups[group] = l.Mapping(group, want, epoch)
	}
	if givers := l.givers(want); len(givers) > 0 {
		after.Type, after.Givers, after.Receivers = "REMAPPING", givers, l.receivers(want)
	}
	return before, after
}

// Layout returns the layout of a topic in a file of either tool.
func (f *StaticFile) Layout(topic string) (*StaticLayout, error) {
	if f.Topic != topic {
		return nil, fmt.Errorf("it describes the topic %q, not %q", f.Topic, topic)
	}
	return NewStaticLayout(topic, f.Groups)
}

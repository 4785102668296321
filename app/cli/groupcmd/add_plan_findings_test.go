package groupcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAddNotesARetentionThatTheNewGroupDoesNotKeep(t *testing.T) {
	topic := adminclient.NewTopic("T")
	topic.Attributes = map[string]string{"reserve.time": "72"}
	source := &adminclient.Settings{Values: map[adminclient.Key]any{adminclient.TopicKey("T"): topic}}
	s := &addSurvey{
		target: &adminclient.Settings{Broker: adminclient.Broker{Name: "b"}}, others: []*adminclient.Settings{source},
	}
	s.fitness.Configs = map[string]map[string]string{"b": {"fileReservedTime": "24", "coldStoreReservedTime": "1"}}
	unordered := func([]string) map[string]planner.Order { return nil }
	notes := fmt.Sprint(check.Must(planAdd(s, addOptions{}, unordered)).notes)
	check.Equal(t, notes, strings.Contains(notes, "fileReservedTime=72"), true)
}

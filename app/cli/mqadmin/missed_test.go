package mqadmin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestABrokerWithoutAnAccountIsNamed(t *testing.T) {
	refuse := func(context.Context, string, adminext.MissQuery) ([]adminext.Miss, error) {
		return nil, &adminclient.ResponseError{Code: code.RequestCodeNotSupported}
	}
	brokers := []adminclient.Broker{{Name: "old", Addr: "h:1"}}
	_, err := adminclient.AskMisses(t.Context(), brokers, adminext.MissQuery{}, refuse)
	check.Equal(t, "error", fmt.Sprint(err), "old runs a release that cannot report the messages that "+
		"consumer groups have missed")
}

func TestACloneSaysThatAPendingResetPrevails(t *testing.T) {
	for queue, warns := range map[string]bool{
		`{"topic":"TopicTest","awaitsReset":true}`: true,
		`{"topic":"TopicTest"}`:                    false,
		`{"topic":"Other","awaitsReset":true}`:     false,
	} {
		_, s, err := runLine(t, "cloneGroupOffset -s A -d B -t TopicTest", responses{
			code.GetRouteInfoByTopic:    route,
			code.QueryTopicConsumeByWho: []byte(`{"groupList":["A"]}`),
			code.GetConsumeStats:        body.ConsumeStats{},
			code.GetBacklogs:            []byte(`{"groups":[{"queues":[` + queue + `]}]}`),
		})
		check.NoError(t, err)
		check.Equal(t, queue, strings.Contains(s.stderr.String(), "B keeps its offsets"), warns)
	}
}

// Of three messages of an ordered pop, only the first is not acknowledged.
func TestACloneCopiesTheOffsetAndNotTheLag(t *testing.T) {
	var copied string
	_, _, err := runLine(t, "cloneGroupOffset -s A -d B -t TopicTest", responses{
		code.GetRouteInfoByTopic:    route,
		code.QueryTopicConsumeByWho: []byte(`{"groupList":["A"]}`),
		code.GetConsumeStats: body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{
			queueIn("TopicTest", 0): {BrokerOffset: 3, ConsumerOffset: 2, PullOffset: 3},
		}},
		code.QueryConsumerOffset: &header.GetMaxOffsetResponse{Offset: 0},
		code.UpdateConsumerOffset: func(_ string, fields map[string]string) any {
			copied = fields["commitOffset"]
			return nil
		},
	})
	check.NoError(t, err)
	check.Equal(t, "the copied offset", copied, "0")
}

func TestDismissingMissedMessagesAsksFirst(t *testing.T) {
	for options, whose := range map[string]string{"-g G -t T": "G in T", "--all": "all consumer groups"} {
		var question string
		answers := responses{code.GetBrokerClusterInfo: &refusal{code: code.SystemError}}
		_, _, err := withTool(t, answers, func(tool *tool) error {
			tool.ask = func(_ context.Context, loss func() string) error {
				question = loss()
				return cli.ErrDeclined
			}
			return tool.start(strings.Fields("dismissMissedMessages " + options))
		})
		want := "unknown number of missed messages of " + whose
		if !errors.Is(err, cli.ErrDeclined) || !strings.Contains(question, want) {
			t.Errorf("%s: question %q, error %v", options, question, err)
		}
	}
}

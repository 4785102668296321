package mqadmin

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The broker is Apache's, and so takes a time. Its queue has got a message in each second of the
// last day, and each answer takes a minute.
func TestAnAnsweredResetKeepsTheTimeOfItsQuestion(t *testing.T) {
	began := goldenTime.Add(-24 * time.Hour)
	for target, want := range map[string]time.Time{"-1h": goldenTime.Add(-time.Hour), "now": goldenTime} {
		var sent string
		var questions []string
		offsetAt := func(_ string, fields map[string]string) any {
			ms := check.Must(strconv.ParseInt(fields["timestamp"], 10, 64))
			return &header.GetMaxOffsetResponse{Offset: (ms - began.UnixMilli()) / 1000}
		}
		answers := responses{
			code.GetRouteInfoByTopic:    route,
			code.QueryTopicConsumeByWho: []byte(`{"groupList":["G"]}`),
			code.GetConsumeStats: body.ConsumeStats{
				OffsetTable: map[body.MessageQueue]body.OffsetWrapper{queueIn("TopicTest", 0): {}},
			},
			code.GetMinOffset:            &header.GetMaxOffsetResponse{},
			code.SearchOffsetByTimestamp: offsetAt,
			code.InvokeBrokerToResetOffset: func(_ string, fields map[string]string) any {
				sent = fields["timestamp"]
				return []byte(`{"offsetTable":{}}`)
			},
		}
		_, _, err := withTool(t, answers, func(tool *tool) error {
			tool.ask = func(_ context.Context, loss func() string) error {
				if question := loss(); question != "" {
					questions = append(questions, question)
					tool.clock.(*clock.Manual).Advance(time.Minute)
				}
				return nil
			}
			return tool.start(strings.Fields("resetOffsetByTime -g G -t TopicTest -s " + target))
		})
		check.NoError(t, err)
		check.Equal(t, fmt.Sprint("the number of ", questions), len(questions), 1)
		check.Equal(t, "the time for "+target, sent, fmt.Sprint(want.UnixMilli()))
	}
}

func TestAQuestionIsRepeatedOnceWhileItsNumbersGrow(t *testing.T) {
	var stored int64
	var questions []string
	_, _, err := withTool(t, nil, func(asking *tool) error {
		asking.opts.read = map[string]bool{}
		asking.ask = func(_ context.Context, loss func() string) error {
			if question := loss(); question != "" {
				questions = append(questions, question)
			}
			return nil
		}
		return asking.askFirst(&command{loss: func(*tool) string {
			stored++
			asking.terms.Count(stored)
			return fmt.Sprint(stored, " are lost.")
		}})
	})
	check.NoError(t, err)
	check.Equal(t, "questions", strings.Join(questions, "|"), "1 are lost.|"+change.Grown.Remark()+"\n2 are lost.")
}

package auth

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestLooselySpelledMembersAreJudged(t *testing.T) {
	for _, c := range []struct {
		rc          code.Request
		body        string
		want        []Resource
		isReadAlike bool
	}{
		{code.HeartBeat, `{"ConsumerDataSet":[{"GroupName":"g"}]}`, []Resource{Group("g")}, false},
		{code.HeartBeat, `{"consumerDataSet":{"groupName":"g"}}`, []Resource{Group("g")}, false},
		{code.HeartBeat, `{"ClientId":"c","consumerDataSet":[{"groupName":"g"}]}`, []Resource{Group("g")}, true},
		{code.HeartBeat, `{"x":[{"groupName":"g","unitMode":"y"}],"consumerDataSet":{"$ref":"$.x"}}`,
			[]Resource{Group("g")}, false},
		{code.LockBatchMQ, `{"consumerGroup":"g","mq_set":[{"topic":"t"}]}`, []Resource{Group("g"), Topic("t")}, false},
		{code.UnlockBatchMQ, `{"consumerGroup":"g","ConsumerGroup":"other"}`, []Resource{Group("g")}, true},
		{code.UnlockBatchMQ, `{"ConsumerGroup":"other","consumerGroup":"g"}`, []Resource{Group("g")}, true},
		{code.UnlockBatchMQ, `{"ConsumerGroup":"other","consumerGroup":null}`, []Resource{Group("other")}, false},
		{code.BatchAckMessage, `{"acks":[{"T":"t","c":"g"}]}`, []Resource{Topic("t"), Group("g")}, false},
	} {
		needs, cmd := NeedsOf(c.rc), &remoting.Command{Body: []byte(c.body)}
		got, _, err := needs.More(cmd)
		check.NoError(t, err)
		check.Equal(t, c.body, fmt.Sprint(got), fmt.Sprint(c.want))
		check.Equal(t, c.body+" passes the check", needs.CheckSpelling(cmd) == nil, c.isReadAlike)
	}
}

package robust

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// cappedKiB is the broker's ulimit -d.
	cappedKiB = 512 << 10
	// floodConns connections share a flood, which is longer than a connection's own limits.
	floodConns  = 32
	floodQueues = 128
)

func signedByA(rc code.Request, h header.Appender, data []byte) []byte {
	return request(header.Binary, int32(rc), 1, auth.Credentials{AccessKey: "a", SecretKey: "pw"}.Sign(h, data), data)
}

func longName(i int) string { return fmt.Sprintf("a-%d-%s", i, strings.Repeat("x", 100)) }

// floods returns, for each limit that bounds memory, the i-th request that uses it up.
var floods = map[limits.Name]func(i int) []byte{
	limits.HeldPulls: func(i int) []byte {
		h := testcluster.Pull("a-g", "a-t", int32(i%floodQueues), 0)
		h.SysFlag, h.SuspendTimeoutMillis, h.Subscription = 6, 600_000, longName(i)+longName(i)
		return signedByA(code.PullMessage, h, nil)
	},
	limits.HeldPops: func(i int) []byte {
		return signedByA(code.PopMessage, &header.PopMessageRequest{
			ConsumerGroup: "a-g", Topic: "a-t", QueueID: int32(i % floodQueues), MaxMsgNums: 1, InvisibleTime: 60_000,
			PollTime: 600_000, BornTime: time.Now().UnixMilli(), ExpType: "TAG", Exp: longName(i) + longName(i),
		}, nil)
	},
	limits.Memberships: func(i int) []byte {
		beat := &body.HeartbeatData{ClientID: fmt.Sprint(i % floodConns)}
		for n := range 100 {
			beat.ProducerDataSet = append(beat.ProducerDataSet, body.ProducerData{GroupName: longName(100*i + n)})
		}
		return signedByA(code.HeartBeat, nil, fastjson.Marshal(beat))
	},
	limits.Metadata: func(i int) []byte {
		var list body.SubscriptionGroupList
		for n := range 200 {
			list.GroupConfigList = append(list.GroupConfigList,
				body.SubscriptionGroupConfig{GroupName: longName(200*i + n)})
		}
		time.Sleep(5 * time.Millisecond)
		return signedByA(code.UpdateAndCreateSubscriptionGroupList, nil, fastjson.Marshal(&list))
	},
	limits.Lanes: func(i int) []byte {
		text := fmt.Sprintf(`{"clientID":"%d","unknown":[%s1]}`, i, strings.Repeat("1,", 500_000))
		return signedByA(code.HeartBeat, nil, []byte(text))
	},
	limits.Transactions: func(i int) []byte {
		h := testcluster.Send("a-t", 0, "TRAN_MSG", "true", "PGROUP", longName(i), "UNIQ_KEY", longName(i))
		return signedByA(code.SendMessage, h, []byte("x"))
	},
	limits.Throttled: func(int) []byte {
		h := testcluster.Send("a-slow", 0)
		return oneway(header.Binary, int32(code.SendMessage),
			auth.Credentials{AccessKey: "a", SecretKey: "pw"}.Sign(h, make([]byte, 10_000)), make([]byte, 10_000))
	},
}

// flood sends requests until the broker logs a refusal for the limit. The connections stay open.
func (p *process) flood(name limits.Name, next func(i int) []byte) {
	var writers []*bufio.Writer
	for range floodConns {
		nc := check.Must(net.Dial("tcp", p.addr()))
		p.T.Cleanup(func() { _ = nc.Close() })
		go func() { _, _ = io.Copy(io.Discard, nc) }()
		writers = append(writers, bufio.NewWriter(nc))
	}
	i := 0
	check.Within(p.T, 5*patience, "a refusal is logged", func() bool {
		for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); i++ {
			if _, err := writers[i%floodConns].Write(next(i)); err != nil {
				p.T.Fatalf("after %d requests: %v", i, err)
			}
		}
		return strings.Contains(p.server.Log(), `"`+string(name)+`"`)
	})
	p.T.Logf("%d requests", i)
}

// The limits have their default sizes here. Package broker lowers each of them, and adds a replica.
func TestABrokerWithLittleMemoryOutlastsAUserAtEachLimit(t *testing.T) {
	t.Parallel()
	for name, next := range floods {
		t.Run(string(name), func(t *testing.T) {
			if testing.Short() && name != limits.Memberships && name != limits.Throttled {
				t.Skip("it takes many seconds; make robust runs it")
			}
			p := newProcess(t, 1024, testcluster.Keys{
				"authenticationEnabled": "true", "authorizationEnabled": "true",
				"initAuthenticationUser": `{"username":"root","password":"pw"}`,
			})
			p.dataKiB = cappedKiB
			root := p.start().As("root", "pw")
			for _, team := range []string{"a", "b"} {
				root.OK(p.addr(), code.AuthCreateUser, fields{"username", team}, []byte(`{"password":"pw"}`))
				root.OK(p.addr(), code.AuthCreateACL, nil, []byte(strings.ReplaceAll(`{"subject":"User:$","policies":[
					{"entries":[{"resource":"Topic:$-*","actions":["All"],"decision":"Allow"},
					{"resource":"Group:$-*","actions":["All"],"decision":"Allow"}]}]}`, "$", team)))
			}
			root.OK(p.addr(), code.UpdateAndCreateTopic, testcluster.NewTopic("a-t", floodQueues), nil)
			root.OK(p.addr(), code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"a-g"}`))
			root.OK(p.addr(), code.UpdateQuotas, nil, []byte(`[{"subject":"Topic:a-slow","limits":{"bytesIn":1}}]`))

			p.flood(name, next)

			b := p.As("b", "pw")
			b.OK(p.addr(), code.SendMessage, testcluster.Send("b-t", 0), []byte("served"))
			got := testcluster.Texts(t, b.OK(p.addr(), code.PullMessage, testcluster.Pull("b-g", "b-t", 0, 0), nil))
			check.Equal(t, "the other user's messages", fmt.Sprint(got), "[served]")
			root.OK(p.addr(), code.AuthUpdateUser, fields{"username", "a"}, []byte(`{"userStatus":"disable"}`))
			p.stop(syscall.SIGTERM)
		})
	}
}

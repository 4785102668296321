package robust

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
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
	// manyFiles descriptors last longer than the memory does.
	manyFiles = 8192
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
	limits.Leases: func(i int) []byte {
		if i%4 == 0 {
			batch := bytes.Repeat(message.AppendBatchItem(nil, 0, []byte("x"), nil), 96)
			return signedByA(code.SendBatchMessage, batchHeader("a-leased", ""), batch)
		}
		return signedByA(code.PopMessage, &header.PopMessageRequest{
			ConsumerGroup: "a-g", Topic: "a-leased", MaxMsgNums: 32, InvisibleTime: 3_600_000,
			BornTime: time.Now().UnixMilli(),
		}, nil)
	},
	limits.Throttled: func(int) []byte {
		h := testcluster.Send("a-slow", 0)
		return oneway(header.Binary, int32(code.SendMessage),
			auth.Credentials{AccessKey: "a", SecretKey: "pw"}.Sign(h, make([]byte, 10_000)), make([]byte, 10_000))
	},
}

// dialFlood returns a connection whose replies are dropped, and that stays open.
func (p *process) dialFlood(secure bool) (net.Conn, error) {
	nc, err := net.Dial("tcp", p.addr())
	if err != nil {
		return nil, err
	}
	p.T.Cleanup(func() { _ = nc.Close() })
	stream := nc
	if secure {
		stream = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
	}
	go func() { _, _ = io.Copy(io.Discard, stream) }()
	return stream, nil
}

// flood sends requests until the broker logs a refusal for the limit.
func (p *process) flood(name limits.Name, next func(i int) []byte) {
	var writers []*bufio.Writer
	for range floodConns {
		writers = append(writers, bufio.NewWriter(check.Must(p.dialFlood(false))))
	}
	p.untilRefused(name, func(i int) error {
		_, err := writers[i%floodConns].Write(next(i))
		return err
	})
}

func (p *process) untilRefused(name limits.Name, use func(i int) error) {
	i := 0
	for deadline := time.Now().Add(5 * patience); !strings.Contains(p.server.Log(), `"`+string(name)+`"`); {
		for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); i++ {
			if err := use(i); err != nil || time.Now().After(deadline) {
				p.T.Errorf("%s has not refused after %d requests: %v", name, i, err)
				return
			}
		}
	}
	p.T.Logf("%s: %d requests", name, i)
}

// startCapped starts a broker with 512 MiB and the users a and b, and returns the administrator's client.
func startCapped(t *testing.T, files int, env ...string) (*process, testcluster.Client) {
	p := newProcess(t, files, testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"pw"}`,
	})
	p.dataKiB = cappedKiB
	p.server.Env = append(p.server.Env, env...)
	root := p.start().As("root", "pw")
	for _, team := range []string{"a", "b"} {
		root.OK(p.addr(), code.AuthCreateUser, fields{"username", team}, []byte(`{"password":"pw"}`))
		root.OK(p.addr(), code.AuthCreateACL, nil, []byte(strings.ReplaceAll(`{"subject":"User:$","policies":[
			{"entries":[{"resource":"Topic:$-*","actions":["All"],"decision":"Allow"},
			{"resource":"Group:$-*","actions":["All"],"decision":"Allow"}]}]}`, "$", team)))
	}
	for topic, queues := range map[string]int32{"a-t": floodQueues, "a-leased": 1, "a-slow": 1} {
		root.OK(p.addr(), code.UpdateAndCreateTopic, testcluster.NewTopic(topic, queues), nil)
	}
	root.OK(p.addr(), code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"a-g"}`))
	root.OK(p.addr(), code.UpdateQuotas, nil, []byte(`[{"subject":"Topic:a-slow","limits":{"bytesIn":1}}]`))
	return p, root
}

// checkOthers checks that a new connection of the user b is served, and that the user a can be disabled.
func (p *process) checkOthers(root testcluster.Client) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.server.OS.Pid))
	p.T.Logf("%s", regexp.MustCompile(`(VmData|RssAnon):.*`).FindAll(status, -1))
	b := p.As("b", "pw")
	b.OK(p.addr(), code.SendMessage, testcluster.Send("b-t", 0), []byte("served"))
	got := testcluster.Texts(p.T, b.OK(p.addr(), code.PullMessage, testcluster.Pull("b-g", "b-t", 0, 0), nil))
	check.Equal(p.T, "the other user's messages", fmt.Sprint(got), "[served]")
	root.OK(p.addr(), code.AuthUpdateUser, fields{"username", "a"}, []byte(`{"userStatus":"disable"}`))
	p.stop(syscall.SIGTERM)
}

// The limits have their default sizes here. Package broker lowers each of them, and adds a replica.
func TestABrokerWithLittleMemoryOutlastsAUserAtEachLimit(t *testing.T) {
	t.Parallel()
	for name, next := range floods {
		t.Run(string(name), func(t *testing.T) {
			if testing.Short() && name != limits.Memberships && name != limits.Throttled {
				t.Skip("it takes many seconds; make robust runs it")
			}
			p, root := startCapped(t, 1024)
			p.flood(name, next)
			p.checkOthers(root)
		})
	}
}

// floodTLS opens connections with TLS until the broker refuses one. Each has had its buffers grown.
func (p *process) floodTLS() (opened int) {
	frame := signedByA(code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: "a-t"}, make([]byte, 3000))
	p.untilRefused(limits.Connections, func(int) error {
		nc, err := p.dialFlood(true)
		if err == nil {
			_, _ = nc.Write(frame) // The broker may have closed the connection.
			opened++
		}
		return err
	})
	return opened
}

func TestABrokerWithLittleMemoryAdmitsThousandsOfClientsWithTLS(t *testing.T) {
	if testing.Short() || limits.OpenFiles() < manyFiles {
		t.Skip("it takes many seconds and descriptors; make robust runs it")
	}
	p, root := startCapped(t, manyFiles)
	check.Equal(t, "over 2,500 connections", p.floodTLS() > 2500, true)
	p.checkOthers(root)
}

func TestABrokerWithLittleMemoryOutlastsAUserAtAllLimits(t *testing.T) {
	if testing.Short() || limits.OpenFiles() < manyFiles {
		t.Skip("it takes many seconds and descriptors; make robust runs it")
	}
	p, root := startCapped(t, manyFiles)
	var all, connected sync.WaitGroup
	for name, next := range floods {
		connected.Add(1)
		all.Go(func() {
			started := sync.OnceFunc(connected.Done)
			p.flood(name, func(i int) []byte {
				if i >= 20*floodConns {
					started()
				}
				return next(i)
			})
			started()
		})
	}
	connected.Wait() // The other floods need their connections.
	p.floodTLS()
	all.Wait()
	p.checkOthers(root)
}

package upgrade

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/storage/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Each hold method of this file gives a cluster one kind of state, and returns a function that
// checks that state after the upgrade.

const segmentBytes = 256 << 10

// startFullCluster starts a cluster with access control and cold storage.
func startFullCluster(t *testing.T, binary string) (*cluster, *objstoretest.Bucket) {
	cold := objstoretest.NewBucket(t)
	c := &cluster{Client: testcluster.Client{T: t}}
	c.toolEnv = []string{"ROCKETMQ_ACCESS_KEY=root", "ROCKETMQ_SECRET_KEY=root-pw"}
	c.brokerKeys = keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser":               `{"username":"root","password":"root-pw"}`,
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-pw"}`,
		"coldStorePath":                        "s3://" + objstoretest.BucketName + "/castor",
		"objectStoreEndpoint":                  cold.URL,
		"objectStoreAccessKey":                 "castor", "objectStoreSecretKey": "bucket-pw",
		"coldStoreReadTimeout":    "30000",
		"mappedFileSizeCommitLog": fmt.Sprint(segmentBytes), "cleanResourceInterval": "100",
		"deleteWhen": "0;1;2;3;4;5;6;7;8;9;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
	}
	return c.as("root", "root-pw").start(binary), cold
}

// as returns the cluster with a client that signs as a user.
func (c cluster) as(name, password string) *cluster {
	c.Client = c.As(name, password)
	return &c
}

func (c *cluster) admin() *adminclient.Client {
	return adminclient.New(adminclient.Config{Transport: c.Transport})
}

// ok sends a request that must succeed to the master.
func (c *cluster) ok(rc code.Request, h header.Appender, data []byte) *remoting.Reply {
	c.T.Helper()
	return c.OK(c.awaitInSync().Addr, rc, h, data)
}

// status returns a number of brokerStatus, or -1.
func (c *cluster) status(p *process, key string) int64 {
	info, _ := c.admin().BrokerStatus(c.T.Context(), p.Addr) // The callers try again.
	return info.Table.Int(key).Or(-1)
}

func (c *cluster) awaitMasterStatus(key string, want int64) {
	c.T.Helper()
	eventually(c.T, fmt.Sprint(key, " is ", want), func() bool { return c.status(c.awaitInSync(), key) == want })
}

// sendHeader addresses queue 0. It takes the names and values of properties in turn.
func sendHeader(topic string, props ...string) *header.SendMessageRequest {
	return testcluster.Send(topic, 0, append([]string{message.PropTags, "t"}, props...)...)
}

func (c *cluster) send(topic, text string, props ...string) (sent header.SendMessageResponse) {
	c.T.Helper()
	check.NoError(c.T, c.ok(code.SendMessage, sendHeader(topic, props...), []byte(text)).Decode(&sent))
	return sent
}

func (c *cluster) parse(data []byte) (views []message.View) {
	c.T.Helper()
	for len(data) > 0 {
		var v message.View
		check.NoError(c.T, v.Parse(data))
		views, data = append(views, v), data[v.Size():]
	}
	return views
}

// read waits until a broker serves at least n messages of queue 0, and returns all that it serves.
func (c *cluster) read(p *process, topic string, n int) (views []message.View) {
	c.T.Helper()
	eventually(c.T, fmt.Sprintf("%s serves %d messages of %s", p.Name, n, topic), func() bool {
		for {
			r, err := c.call(p, code.PullMessage, testcluster.Pull("c", topic, 0, int64(len(views))), nil)
			if err != nil {
				return len(views) >= n
			}
			views = append(views, c.parse(r.Body)...)
		}
	})
	return views
}

func bodies(views []message.View) (texts []string) {
	for _, v := range views {
		texts = append(texts, string(v.Body()))
	}
	return texts
}

// expectEverywhere checks that each replica serves exactly these messages.
func (c *cluster) expectEverywhere(topic string, want ...string) {
	c.T.Helper()
	for _, p := range c.brokers {
		if got := bodies(c.read(p, topic, len(want))); !slices.Equal(got, want) {
			c.T.Errorf("%s serves %.20q in %s, want %.20q", p.Name, got, topic, want)
		}
	}
}

// holdColdSegments leaves messages that exist only in the bucket.
func (c *cluster) holdColdSegments(cold *objstoretest.Bucket) func(*cluster) {
	c.createTopic("Cold", 1)
	c.createTopic("Filler", 1)
	var want []string
	for i := range 20 {
		want = append(want, strings.Repeat(fmt.Sprintf("%02d", i), segmentBytes/16))
		c.send("Cold", want[i])
	}
	end := c.status(c.awaitInSync(), "commitLogMaxOffset")
	for range 3 {
		c.send("Filler", strings.Repeat("f", segmentBytes/2))
	}
	setRetention := func(hours string) {
		for _, p := range c.brokers {
			_, err := c.admin().UpdateBrokerConfig(c.T.Context(), p.Addr, "fileReservedTime", hours)
			check.NoError(c.T, err)
		}
	}
	awaitDeletion := func(c *cluster) {
		for _, p := range c.brokers {
			eventually(c.T, p.Name+" has no local copy", func() bool {
				return c.status(p, "commitLogMinOffset") >= end
			})
		}
	}
	setRetention("0")
	awaitDeletion(c)
	setRetention("72") // The retention also limits the age of a transaction.
	objects := cold.Keys()

	return func(c *cluster) {
		awaitDeletion(c)
		c.expectEverywhere("Cold", want...)
		for _, key := range objects {
			if !slices.Contains(cold.Keys(), key) {
				c.T.Errorf("the object %s is gone", key)
			}
		}
		segments := c.status(c.awaitInSync(), "coldStoreSegments")
		for range 3 {
			c.send("Filler", strings.Repeat("f", segmentBytes/2))
		}
		eventually(c.T, "another segment is uploaded", func() bool {
			return c.status(c.awaitInSync(), "coldStoreSegments") > segments
		})
	}
}

// holdTransactions leaves two open transactions and two that have ended.
func (c *cluster) holdTransactions() func(*cluster) {
	c.createTopic("Transactions", 1)
	halves := map[string]header.EndTransactionRequest{}
	for _, key := range []string{"committed before", "rolled back before", "committed after", "rolled back after"} {
		sent := c.send("Transactions", key, "TRAN_MSG", "true", "PGROUP", "p", "UNIQ_KEY", key)
		_, position, err := message.ParseID(sent.MsgID)
		check.NoError(c.T, err)
		halves[key] = header.EndTransactionRequest{
			Topic: "Transactions", ProducerGroup: "p", TranStateTableOffset: sent.QueueOffset,
			CommitLogOffset: position, MsgID: key, TransactionID: sent.TransactionID,
		}
	}
	end := func(c *cluster, key string, outcome int32) {
		h := halves[key]
		h.CommitOrRollback = outcome
		c.ok(code.EndTransaction, &h, nil)
	}
	end(c, "committed before", message.FlagCommit)
	end(c, "rolled back before", message.FlagRollback)
	c.awaitMasterStatus("transactionsOpen", 2)

	return func(c *cluster) {
		c.awaitMasterStatus("transactionsOpen", 2)
		c.expectEverywhere("Transactions", "committed before")
		end(c, "rolled back after", message.FlagRollback)
		for _, key := range []string{"committed before", "rolled back before", "rolled back after", "committed after"} {
			end(c, key, message.FlagCommit) // Only the first decision counts.
		}
		c.awaitMasterStatus("transactionsOpen", 0)
		c.expectEverywhere("Transactions", "committed before", "committed after")
	}
}

// holdTimers leaves timers that become due one after another, during the upgrade and long after it.
func (c *cluster) holdTimers() func(*cluster) {
	c.createTopic("Timers", 1)
	var dueMs []int64
	for i := range 200 {
		dueMs = append(dueMs, time.Now().Add(time.Duration(i+1)*3*time.Second).UnixMilli())
		c.send("Timers", strconv.Itoa(i), "TIMER_DELIVER_MS", strconv.FormatInt(dueMs[i], 10))
	}

	return func(c *cluster) {
		due, _ := slices.BinarySearch(dueMs, time.Now().UnixMilli())
		for _, p := range c.brokers {
			for i, v := range c.read(p, "Timers", due+1) { // The last of them is still pending now.
				if string(v.Body()) != strconv.Itoa(i) || v.StoreTimestamp() < dueMs[i] {
					c.T.Fatalf("%s has timer %s at %d, want timer %d from %d on",
						p.Name, v.Body(), v.StoreTimestamp(), i, dueMs[i])
				}
			}
		}
		eventually(c.T, "all other timers are pending", func() bool {
			master := c.awaitInSync()
			pending, err := c.admin().PendingTimers(c.T.Context(), master.Addr, "Timers")
			return err == nil && int(pending.Total)+len(c.read(master, "Timers", 0)) == len(dueMs)
		})
	}
}

// holdLeases leaves two popped messages that are invisible for an hour, and an acknowledged one.
func (c *cluster) holdLeases() func(*cluster) {
	const group, topic = "poppers", "Leases"
	c.createTopic(topic, 1)
	pop := func(c *cluster) (texts []string, h header.PopMessageResponse) {
		r, err := c.call(c.awaitInSync(), code.PopMessage, &header.PopMessageRequest{
			ConsumerGroup: group, Topic: topic, QueueID: -1, MaxMsgNums: 32, InvisibleTime: time.Hour.Milliseconds(),
		}, nil)
		if r != nil && code.Response(r.Code) == code.PollingTimeout {
			return nil, h
		}
		check.NoError(c.T, err)
		check.NoError(c.T, r.Decode(&h))
		return bodies(c.parse(r.Body)), h
	}
	sent := []string{"acknowledged before", "acknowledged after", "returned after"}
	for _, text := range sent {
		c.send(topic, text)
	}
	c.expectEverywhere(topic, sent...)
	got, popped := pop(c)
	if !slices.Equal(got, sent) {
		c.T.Fatalf("popped %q, want %q", got, sent)
	}
	handle := func(offset int64) string {
		return receipt.Handle{
			PopTimeMs: popped.PopTime, InvisibleMs: popped.InvisibleTime, ReviveQueue: popped.ReviveQid,
			BrokerName: groupName, Offset: offset,
		}.String()
	}
	ack := func(c *cluster, offset int64) {
		c.ok(code.AckMessage, &header.AckMessageRequest{
			ConsumerGroup: group, Topic: topic, ExtraInfo: handle(offset), Offset: offset,
		}, nil)
	}
	ack(c, 0)
	c.awaitMasterStatus("popInflightMessages", 2)

	return func(c *cluster) {
		c.awaitMasterStatus("popInflightMessages", 2)
		if got, _ := pop(c); len(got) > 0 {
			c.T.Fatalf("popped %q again within the invisible time", got)
		}
		ack(c, 1)
		c.awaitMasterStatus("popInflightMessages", 1)
		c.ok(code.ChangeMessageInvisibleTime, &header.ChangeInvisibleTimeRequest{
			ConsumerGroup: group, Topic: topic, ExtraInfo: handle(2), Offset: 2, InvisibleTime: 1,
		}, nil)
		eventually(c.T, "a message returns", func() bool { got, _ = pop(c); return len(got) > 0 })
		if !slices.Equal(got, sent[2:]) {
			c.T.Errorf("%q returned, want %q", got, sent[2:])
		}
	}
}

// holdUsers leaves a user who may use one topic, and a deleted user who had the same rights.
func (c *cluster) holdUsers() func(*cluster) {
	c.createTopic("Shop", 1)
	c.send("Shop", "before")
	ctx, master := c.T.Context(), c.awaitInSync().Addr
	for _, name := range []string{"shop", "deleted"} {
		check.NoError(c.T, c.admin().CreateUser(ctx, master, body.UserInfo{Username: name, Password: "pw"}))
		check.NoError(c.T, c.admin().CreateACL(ctx, master, body.AclInfo{
			Subject: "User:" + name,
			Policies: []body.PolicyInfo{{Entries: []body.PolicyEntryInfo{
				{Resource: "Topic:Shop", Actions: []string{"Pub", "Sub"}, Decision: "Allow"},
				{Resource: "Group:c", Actions: []string{"Sub"}, Decision: "Allow"},
			}}},
		}))
	}
	check.Must(c.admin().DeleteUser(ctx, master, "deleted"))

	return func(c *cluster) {
		shop := c.as("shop", "pw")
		_, err := shop.call(c.awaitInSync(), code.SendMessage, sendHeader("Shop"), []byte("after"))
		check.NoError(c.T, err)
		shop.expectEverywhere("Shop", "before", "after")
		for _, refused := range []struct{ name, password, topic string }{
			{"shop", "pw", topic}, {"shop", "wrong", "Shop"}, {"deleted", "pw", "Shop"},
		} {
			user := c.as(refused.name, refused.password)
			for _, p := range c.brokers {
				r, err := user.call(p, code.PullMessage, testcluster.Pull("c", refused.topic, 0, 0), nil)
				if r == nil || code.Response(r.Code) != code.NoPermission {
					c.T.Errorf("%s answers the pull of %v with %v", p.Name, refused, err)
				}
			}
		}
	}
}

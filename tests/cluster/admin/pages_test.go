package admin

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// countingTransport counts requests.
type countingTransport struct {
	adminclient.Transport
	calls int
}

func (c *countingTransport) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	c.calls++
	return c.Transport.Call(ctx, addr, rc, h, data)
}

// createMany creates topics and as many consumer groups of the same names.
func createMany(t testing.TB, client *adminclient.Client, addr string, count int) (names []string) {
	topics, groups := make([]body.TopicConfig, count), make([]body.SubscriptionGroupConfig, count)
	for i := range count {
		names = append(names, fmt.Sprintf("team-events-%012d", i))
		topics[i] = body.TopicConfig{
			TopicName: names[i], ReadQueueNums: 4, WriteQueueNums: 4, Perm: 6,
			Attributes: map[string]string{"+message.type": "NORMAL"},
		}
		groups[i].SetDefaults()
		groups[i].GroupName = names[i]
	}
	check.NoError(t, client.PutTopics(t.Context(), addr, topics))
	check.NoError(t, client.PutGroups(t.Context(), addr, groups))
	return names
}

func TestTablesAreTheSameInPages(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Brokers: 1})
	ctx, addr, transport := t.Context(), c.Brokers[0].Addr, &countingTransport{Transport: c.Transport}
	client := adminclient.New(adminclient.Config{NameServers: []string{c.Names}, Transport: transport})
	for _, name := range createMany(t, client, addr, 5) {
		c.OK(addr, code.UpdateConsumerOffset, testcluster.Commit(name, name, 0, 0), nil)
		check.NoError(t, client.ForbidReading(ctx, addr, name, name))
		check.NoError(t, client.CreateUser(ctx, addr, body.UserInfo{Username: name, Password: "an-example"}))
		check.NoError(t, client.CreateACL(ctx, addr, body.AclInfo{Subject: "User:" + name, Policies: []body.PolicyInfo{{
			Entries: []body.PolicyEntryInfo{{Resource: "Topic:" + name, Actions: []string{"Pub"}, Decision: "Allow"}},
		}}}))
		check.NoError(t, client.UpdateQuotas(ctx, addr,
			adminext.Quota{Subject: "Topic:" + name, Limits: map[string]int64{"messagesIn": 1, "bytesIn": 1}}))
	}
	for table, read := range map[string]func() (any, error){
		"routes":  func() (any, error) { return client.Topics(ctx) },
		"topics":  func() (any, error) { return client.UserTopics(ctx, addr, true) },
		"groups":  func() (any, error) { return client.Groups(ctx, addr) },
		"offsets": func() (any, error) { return client.CommittedOffsets(ctx, addr) },
		"users":   func() (any, error) { return client.Users(ctx, addr, "team") },
		"rules":   func() (any, error) { return client.ACLs(ctx, addr, "", "") },
		"quotas":  func() (any, error) { return client.Quotas(ctx, addr, "") },
	} {
		client.PageRows = 0
		whole := check.Must(read())
		client.PageRows, transport.calls = 2, 0
		check.Equal(t, "difference of "+table, cmp.Diff(whole, check.Must(read())), "")
		check.Equal(t, table+" came in pages", transport.calls >= 3, true)
	}
}

// BenchmarkRestartToRoutes measures the time from the start of a broker with 100,000 topics and as many
// consumer groups until the name server has the route of its last topic.
func BenchmarkRestartToRoutes(b *testing.B) {
	c := testcluster.Start(b, testcluster.Options{Brokers: 1})
	client := adminclient.New(adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport})
	names := createMany(b, client, c.Brokers[0].Addr, 100_000)
	await := func(routed bool) {
		for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
			if _, err := client.ReadQueues(b.Context(), names[len(names)-1]); (err == nil) == routed {
				return
			} else if time.Now().After(deadline) {
				b.Fatalf("the route has not changed: %v", err)
			}
		}
	}
	for b.Loop() {
		b.StopTimer()
		c.Crash(c.Brokers[0])
		await(false)
		b.StartTimer()
		c.Restart(c.Brokers[0])
		await(true)
	}
	check.Equal(b, "all topics have routes", len(check.Must(client.Topics(b.Context()))) > len(names), true)
	check.Equal(b, "consumer groups",
		len(check.Must(client.UserGroups(b.Context(), c.Brokers[0].Addr)).SubscriptionGroupTable), len(names))
}

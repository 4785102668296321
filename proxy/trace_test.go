package proxy_test

import (
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestOnlyReadersOfTheTraceTopicSeeATimeline(t *testing.T) {
	t.Parallel()
	site := startCluster(t, 1, fake.Guarded(keys{"traceTopicEnable": "true"}))
	c := start(t, site, fake.Guarded(keys{"grpcTraceTopic": rocketmq.TraceTopic}))
	c.addUser("tenant", "Normal", c.name.Name)
	tenant := c.as("tenant")
	tenant.expect(ok, c.sending("x", &system{MessageId: "ID", Keys: []string{"order"}}))
	ack := c.acking(tenant.receive().GetReceiptHandle())
	ack.Entries[0].MessageId = "ID"
	tenant.expect(ok, ack)
	remote := testcluster.Send(c.name.Name, 0, message.PropUniqueKey, "REMOTE")
	c.connect("tenant").OK(c.server.Addr().String(), code.SendMessage, remote, []byte("x"))
	c.stop()
	transport := remoting.NewClient(nil, nil)
	t.Cleanup(transport.Close)
	admin := func(user string) *adminclient.Client {
		return adminclient.New(adminclient.Config{
			NameServers: []string{site.Names}, Transport: transport, Credentials: login(user),
			Timeout: check.Timeout,
		})
	}
	search := func(user, key string) (string, error) {
		report := check.Must(find.Search(c.Context(), admin(user), find.Query{Key: key}))
		err := report.AddTraces(c.Context(), admin(user), rocketmq.TraceTopic, key)
		var text strings.Builder
		check.NoError(t, report.WriteText(&text, time.UTC))
		return text.String(), err
	}
	timeline := regexp.MustCompile(`Trace of ID\n.* sent .* client 127.0.0.1 Test.*\n` +
		`.* delivered .* client 127.0.0.1 Test.*\n.* consumed +t\d+ +after \d+ ms\n$`)
	check.Until(t, "the timeline", func() (any, bool) {
		text := check.Must(search("inner", "order"))
		return text, timeline.MatchString(text)
	})
	names := strings.NewReplacer("Orders", c.name.Name, "billing", c.name.Name, "order-1001", "order",
		"01F2A4C1B07E5D00010A3C5E7100000001", "ID", "shop-1", t.Name(), "shop-2", t.Name())
	for _, step := range manual.Steps(manual.Pages(t, "..")["docs/operate/traces.md"]) {
		check.Until(t, "the sample, in which the offset has passed the message", func() (any, bool) {
			err := manual.Match(names.Replace(step.Sample), check.Must(search("inner", "order")))
			return err, err == nil
		})
	}
	c.contains(check.Must(search("inner", "REMOTE")), "No trace of REMOTE")

	text, err := search("tenant", "ID")
	check.Equal(t, "the tenant's search", adminclient.Code(err), code.NoPermission)
	check.Equal(t, text, strings.Contains(text, rocketmq.TraceTopic) || strings.Contains(text, "delivered"), false)
	brokers := check.Must(admin("inner").TopicBrokers(c.Context(), rocketmq.TraceTopic))
	trace := check.Must(admin("inner").QueryMessages(c.Context(), brokers, adminclient.KeyQuery{
		Topic: rocketmq.TraceTopic, Key: "ID", Type: adminclient.ByKey, End: math.MaxInt64, Limit: 1,
	}))[0]
	view := &header.ViewMessageRequest{Topic: c.name.Name, Offset: trace.Record.PhyOffset()}
	read := cluster.Request{Code: code.ViewMessageByID, Header: view}
	_, err = admin("tenant").Call(c.Context(), brokers[0].Addr, read)
	check.Equal(t, "the tenant reads a trace by its offset", err == nil, false)
}

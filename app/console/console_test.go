package console

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// startCluster starts three replicas and waits until they can fail over.
func startCluster(t *testing.T, keys map[string]string, c auth.Credentials) (*dev.Cluster, adminclient.Config) {
	cluster := testcluster.Start(t, testcluster.Options{
		Controllers: 3, Brokers: 3, Keys: testcluster.Merge(keys, testcluster.Keys{"traceTopicEnable": "true"}),
	})
	cfg := adminclient.Config{
		NameServers: []string{cluster.Names}, Transport: cluster.Transport, Credentials: c, Timeout: check.Timeout,
	}
	check.Until(t, "the cluster is healthy", func() (any, bool) {
		report, err := status.Read(t.Context(), adminclient.New(cfg), status.Options{})
		check.NoError(t, err)
		return report.Problems, report.Healthy
	})
	return cluster.Cluster, cfg
}

// visitor is an HTTP client of one console.
type visitor struct {
	t                  *testing.T
	base, origin, host string
	client             http.Client
	server             *Server
}

func visit(t *testing.T, cfg Config) *visitor {
	cfg.Listen, cfg.Log = "127.0.0.1:0", zap.NewNop()
	s, err := New(cfg)
	check.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() { check.NoError(t, <-done) })
	jar, err := cookiejar.New(nil)
	check.NoError(t, err)
	return &visitor{t: t, base: s.URL(), origin: s.URL(), client: http.Client{Jar: jar}, server: s}
}

// do makes a request, given as "METHOD path", and returns the status and the page.
func (v *visitor) do(line, form string) (int, string) {
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequest(method, v.base+path, strings.NewReader(form))
	check.NoError(v.t, err)
	req.Host = v.host
	req.Header.Set("Origin", v.origin)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := v.client.Do(req)
	check.NoError(v.t, err)
	text, err := io.ReadAll(response.Body)
	check.NoError(v.t, errors.Join(err, response.Body.Close()))
	return response.StatusCode, string(text)
}

// try looks for a text in the response to a request.
func (v *visitor) try(line, form, want string) error {
	if _, text := v.do(line, form); !strings.Contains(text, want) {
		return fmt.Errorf("%s: no %q in %s", line, want, strings.Join(strings.Fields(text), " "))
	}
	return nil
}

func (v *visitor) expect(line, form, want string) {
	v.t.Helper()
	check.NoError(v.t, v.try(line, form, want))
}

// await repeats a request until its response has a text.
func (v *visitor) await(line, form, want string) {
	v.t.Helper()
	check.Until(v.t, "the response has "+want, func() (any, bool) {
		mismatch := v.try(line, form, want)
		return mismatch, mismatch == nil
	})
}

func (v *visitor) createTopic(name string) {
	v.expect("POST "+href("/topic/edit", "topic", name), "read=1&write=1&perm=6", "Done")
	v.await("GET "+href("/topic", "topic", name), "", "Next offset")
}

func TestGuards(t *testing.T) {
	_, admin := startCluster(t, nil, auth.Credentials{})
	open, named := visit(t, Config{Admin: admin}), visit(t, Config{Admin: admin, Hosts: []string{"mq.example"}})
	named.expect("POST /login", "user=a&password=b", "do not check passwords")
	for pattern := range routes() {
		pattern = strings.TrimSuffix(pattern, "{$}")
		named.expect(pattern, "confirmed=yes", "<h1>Log in</h1>")
		open.expect(pattern+"?page=99999999999999999999", "confirmed=yes", "</html>")
	}
	open.createTopic("kept")
	open.expect("GET /messages?topic=kept&from=yesterday", "", "must be a time")
	open.expect("POST /topic/edit", "topic=kept&read=-1", "must be a number")
	open.expect("POST /reset", "topic=kept&group=g&to=end&time=2020-01-01T00:00", "Choose either")
	open.expect("POST /quotas", "subject=Topic:kept&quota=timers&limit=5&confirmed=yes", "cannot have the quota")
	open.expect("POST /quotas", "subject=User:<b>&quota=bytesIn&limit=987&confirmed=yes", "User:&lt;b&gt;")
	open.expect("GET /quotas", "", "987")
	open.expect("POST /quotas", "subject=Topic:a+Topic:b&quota=bytesIn&limit=5&confirmed=yes", "can match nothing")
	open.expect("POST /rule?user=u", "resource=Topic:a+Topic:b&actions=Pub&confirmed=yes", "can match nothing")
	open.expect("POST /topic/delete?topic=kept&confirmed=yes", "", "can restore them")
	open.expect("GET /topic/delete?topic=kept&confirmed=yes", "", "Method Not Allowed")
	for _, open.origin = range []string{"null", "http://other.example", "http://127.0.0.1:1", ""} {
		open.expect("POST /topic/delete?topic=kept", "confirmed=yes", "does not come from")
	}
	open.expect("GET /topic?topic=kept", "", "Next offset")
	open.host, named.host, named.origin = "mq.example", "mq.example", ""
	open.expect("GET /", "", "unknown host name")
	named.expect("GET /login", "", "Password")
}

func TestResendFollowsFailover(t *testing.T) {
	const total, dead = 100, "%DLQ%billing"
	cluster, cfg := startCluster(t, nil, auth.Credentials{})
	v, admin, ctx := visit(t, Config{Admin: cfg}), adminclient.New(cfg), t.Context()
	v.createTopic(dead)
	v.createTopic("invoices")
	queues, err := admin.WriteQueues(ctx, dead)
	check.NoError(t, err)
	for i := range total {
		properties := map[string]string{message.PropRetryTopic: "invoices"}
		_, err := admin.Send(ctx, queues[0], adminclient.Outgoing{Body: fmt.Append(nil, i), Properties: properties})
		check.NoError(t, err)
	}
	resend := adminclient.Resend{Group: "billing", Spans: []adminclient.Span{{Queue: queues[0], End: total}}}
	resend.ToTopic = true
	group := &body.SubscriptionGroupConfig{GroupName: "billing", ConsumeEnable: true, RetryQueueNums: 1}
	check.NoError(t, admin.PutGroup(ctx, queues[0].Addr, group))
	check.NoError(t, admin.CommitOffset(ctx, check.Must(admin.WriteQueues(ctx, "invoices"))[0], "billing", 0))
	check.NoError(t, admin.ResendDeadLetters(ctx, resend, sync.OnceFunc(func() {
		cluster.Kill(cluster.Broker(queues[0].Addr))
		cluster.Ended(cluster.Broker(queues[0].Addr))
	})))
	check.Until(t, fmt.Sprint(total, " messages have arrived"), func() (any, bool) {
		spans, err := admin.Spans(ctx, "invoices", 0, adminclient.Latest)
		bodies := map[string]bool{}
		check.NoError(t, admin.ScanSpans(ctx, spans, func(m *adminclient.Message) error {
			bodies[string(m.Record.Body())] = true
			return nil
		}))
		return fmt.Sprintf("%d (%v)", len(bodies), err), len(bodies) == total
	})
	v.expect("GET /", "", ">Down<")
	v.expect("POST /dead/resend?group=billing", "broker=broker-a&queue=0&offset=7&show=all", "Resend 1 dead")
	v.expectChinese("/?lang=zh", "billing")
}

func TestLoginLeadsOnlyToLocalPages(t *testing.T) {
	location := func(target string) string {
		w := httptest.NewRecorder()
		http.Redirect(w, httptest.NewRequest(http.MethodPost, "/login", nil), localPath(target), http.StatusSeeOther)
		return w.Header().Get("Location")
	}
	for _, target := range []string{
		"", "//a.example", "///a.example", `/\a.example`, "/\t/a.example", "https://a", "a.example",
		`/#/../\a.example`, "/#/..//a.example", `/x/../\a.example`, "/%5Ca.example", "/#?/../\\a.example",
	} {
		check.Equal(t, target, location(target), "/")
	}
	for target, want := range map[string]string{
		"/topic?topic=%25DLQ%25a%7Cb": "/topic?topic=%25DLQ%25a%7Cb",
		"/%2Fa.example":               "/a.example",
		"/.//a.example":               "/a.example",
		"/%09/a.example":              "/%09/a.example",
		`/find?q=/../\a`:              "/find?q=%2F..%2F%5Ca",
	} {
		check.Equal(t, target, location(target), want)
	}
}

func TestClusterPageNamesSettingsThatDiffer(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{})
	cfg := adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport, Timeout: check.Timeout}
	for i, name := range []string{"a", "b"} {
		addr := c.AddBroker(testcluster.Keys{"brokerName": name}).Addr
		c.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic("T", int32(i+1)), nil)
		c.AwaitRoute(name)
	}
	visit(t, Config{Admin: cfg}).expect("GET /", "", "readQueueNums is 1 on a, 2 on b")
}

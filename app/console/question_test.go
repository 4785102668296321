package console

import (
	"context"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// submit sends a form, and returns the page, whose text must match a pattern.
func (v *visitor) submit(path, form, pattern string) string {
	v.t.Helper()
	_, page := v.do("POST "+path, form)
	_, content, _ := strings.Cut(page, "<main")
	text := html.UnescapeString(strings.Join(strings.Fields(anyTag.ReplaceAllString("<"+content, " ")), " "))
	if !regexp.MustCompile(pattern).MatchString(text) {
		v.t.Errorf("POST %s with %q: no %q in %s", path, form, pattern, text)
	}
	return content
}

// ask sends a form that leads to a question. Its result answers that, as a browser does.
func (v *visitor) ask(path, form, question string) (answer func(outcome string) string) {
	v.t.Helper()
	fields := hiddenFields(v.submit(path, form, question))
	return func(outcome string) string {
		v.t.Helper()
		return v.submit(path, fields, outcome)
	}
}

var withUsers = testcluster.Keys{
	"authenticationEnabled": "true", "authorizationEnabled": "true",
	"initAuthenticationUser":               `{"username":"root","password":"root-secret"}`,
	"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-secret"}`,
}

func logInAs(t *testing.T, cfg adminclient.Config, user string) *visitor {
	v := visit(t, Config{Admin: cfg, RequireLogin: true})
	v.await("POST /login", "user="+user+"&password="+user+"-secret", "Log out")
	return v
}

func TestAResetSkipsOnlyWhatItHasShown(t *testing.T) {
	for _, serverSide := range []string{"true", "false"} {
		t.Run("useServerSideResetOffset="+serverSide, func(t *testing.T) {
			c, a, cfg := twoGroups(t, testcluster.Keys{"useServerSideResetOffset": serverSide})
			v := visit(t, Config{Admin: cfg})
			send := func(n int) {
				// Without targets, a broker tells the messages from the question by their
				// milliseconds.
				began := v.server.clock.NowMs()
				check.Eventually(t, "a later millisecond", func() bool { return v.server.clock.NowMs() > began+1 })
				for range n {
					c.OK(a, code.SendMessage, testcluster.Send("orders", 0), []byte("x"))
				}
			}
			c.OK(a, code.UpdateConsumerOffset, testcluster.Commit("billing", "orders", 1, 0), nil)
			send(7)
			send(0)
			answer := v.ask("/reset?group=billing&topic=orders&to=end", "", "skip 7 messages")
			send(3)
			answer("Done")
			queue := adminclient.Broker{Name: "a", Addr: a}.Queue("orders", 0)
			check.Equal(t, "offset", check.Must(adminclient.New(cfg).CommittedOffset(t.Context(), queue, "billing")), 7)
		})
	}
}

func TestAQuestionReturnsIfTheClusterHasChanged(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	send := func() { c.OK(a, code.SendMessage, testcluster.Send("orders", 0), []byte("x")) }
	const unsubscribe = "/group/unsubscribe"
	answer := v.ask(unsubscribe, "group=billing&topic=orders", "gives up 0 unread")
	send()
	second := answer("numbers have grown.*gives up 1 unread")
	send()
	v.submit(unsubscribe, hiddenFields(second), "Done")

	const edit = "intent=edit&topic=sessions&broker=a&read=2&write=2&perm=4"
	answer = v.ask("/topic/edit", edit, "Change the topic")
	c.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic("sessions", 1), nil)
	answer("cluster has changed.*Change the topic")
	v.expect("POST /topic/delete?topic=sessions", "confirmed=yes", "Done")
	answer("sessions has been deleted since")
	v.shows("/topic?topic=sessions", "It was deleted Restore")

	answer = v.ask("/group/delete?group=shipping", "", "Delete the consumer group")
	c.OK(a, code.HeartBeat, nil, []byte(`{"clientID":"c","consumerDataSet":[{"groupName":"shipping"}]}`))
	answer("Members are online.*cluster has changed")
	v.submit("/quotas", "subject=Topic:orders&quota=bytesIn&limit=1&confirmed=yes&shown=damaged", "cluster has changed")
}

func TestARestoredConsumerGroupKeepsTheMarksOfItsDeadLetters(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	for range 3 {
		id, _ := c.OK(a, code.SendMessage, testcluster.Send("orders", 0), []byte("x")).Ext("msgId")
		_, position, _ := message.ParseID(id)
		c.OK(a, code.ConsumerSendMsgBack, &header.ConsumerSendMsgBackRequest{
			Offset: position, Group: "billing", DelayLevel: -1,
		}, nil)
	}
	const page, one = "/dead/group?group=billing", "?group=billing&broker=a&queue=0&offset="
	v.shows(page, "To do 3")
	v.expect("POST /dead/resend"+one+"0", "confirmed=yes&to=topic", " / 1<")
	v.ask("/dead/dismiss"+one+"1", "", "Dismiss 1 dead")("Done")
	v.shows(page, "To do 1 Resent 1 Dismissed 1")
	for _, remove := range []func(){
		func() { v.ask("/group/delete?group=billing", "", "Delete the consumer group")("Done") },
		func() { // This leaves the topic of the dead letters.
			h := rocketmq.WithFields(nil, "groupName", "billing", "cleanOffset", "true")
			c.OK(a, code.DeleteSubscriptionGroup, h, nil)
		},
	} {
		remove()
		restore := captures(`href="(/restore[^"]*)"`, v.shows("/group?group=billing", "It was deleted Restore"))[0]
		restore = html.UnescapeString(restore)
		v.submit(restore, hiddenFields(v.get(restore)), "It is restored")
		v.shows(page, "To do . Resent")
		v.submit("/dead/resend?group=billing", "", "Resend 1 dead letters")
	}
}

func TestARefusedFormComesBackFilledIn(t *testing.T) {
	_, a, cfg := twoGroups(t, withUsers)
	v := logInAs(t, cfg, "root")
	v.expect("POST /users", "user=shop&password=shop-secret", "Done")
	const topic = "intent=create&perm=6&type=DELAY&write=8&"
	for _, row := range []struct{ path, form, field, sentence, kept string }{
		{"/topic/edit", topic + "read=8&topic=orders", "topic", "This name is taken", `value="DELAY" selected`},
		{"/topic/edit", topic + "read=7&topic=a+b", "topic", "A name has 1 to 127", `name="read" value="7"`},
		{"/topic/edit", topic + "read=0&topic=fresh", "read", "must be a number", `value="fresh"`},
		{"/topic/edit", "topic=orders&read=8&write=8&perm=6&type=DELAY", "type", "with the type FIFO", `"orders"`},
		{"/group/edit", "intent=create&group=billing&retries=5", "group", "This name is taken", `value="5"`},
		{"/users", "user=shop&password=other-secret&type=Super", "user", "This name is taken", `"Super" selected`},
		{"/users", "user=fresh&password=+", "password", "needs a password", `value="fresh"`},
		{"/user?user=root", "type=Normal&status=enable", "type", "lock yourself out", `"Normal" selected`},
		{"/user?user=root", "type=Super&status=disable", "status", "lock yourself out", `"disable" selected`},
		{"/user?user=inner", "password=other-secret", "password", "The servers sign as", "New password"},
		{"/rule?user=shop", "resource=*&actions=Read&decision=Deny", "actions", "is none of", `"Deny" selected`},
		{"/rule?user=shop", "resource=orders&actions=Get&decision=Deny", "resource", "not Topic:name", `"Get"`},
		{"/rule?user=shop", "resource=*&actions=Get&sources=x&decision=Deny", "sources", "IP address", `"Get"`},
		{"/quotas", "subject=orders&quota=bytesIn&limit=77", "subject", "not User:name", `value="77"`},
		{"/quotas", "subject=Topic:orders&quota=timers&limit=77", "quota", "cannot have", `"timers" selected`},
	} {
		page := v.post(row.path, row.form, http.StatusUnprocessableEntity)
		beside := regexp.MustCompile(`(?s)name="(\w+)"[^>]*aria-invalid.*?class="refusal"[^>]*>(.*?)</small>`)
		match := beside.FindStringSubmatch(page)
		if match == nil || match[1] != row.field || !strings.Contains(match[2], row.sentence) {
			t.Errorf("%s with %s is refused with %q", row.path, row.form, match)
		}
		check.Equal(t, row.form+" keeps "+row.kept, strings.Contains(page, row.kept), true)
		v.hides(page, "-secret")
	}
	cfg.Credentials = auth.Credentials{AccessKey: "root", SecretKey: "root-secret"}
	stored := check.Must(adminclient.New(cfg).TopicConfig(t.Context(), a, "orders"))
	check.Equal(t, "the queues of the taken name", stored.ReadQueueNums, 2)
	v.submit("/topic/edit", topic+"read=8&topic=fresh", "Done")
}

func TestAChangeOfAccessIsExplainedFirst(t *testing.T) {
	_, _, cfg := twoGroups(t, withUsers)
	v := logInAs(t, cfg, "root")
	for user, refusal := range map[string]string{
		"inner": "The servers sign as this user", "root": "lock yourself out", "nobody": "There is no user nobody",
	} {
		v.submit("/user/delete?user="+user, "", refusal)
		v.submit("/user/delete?user="+user, "confirmed=yes", refusal)
	}
	v.shows("/users", "inner a Super .* root a Super")

	v.expect("POST /users", "user=shop&password=shop-secret", "Done")
	const rule = "/rule?user=shop"
	allow := v.ask(rule, "resource=Topic:orders&actions=Pub,Sub&decision=Allow", "Allow shop the actions Pub, Sub on")
	v.ask(rule, "resource=Topic:orders&actions=Sub&sources=10.0.0.1&decision=Deny", "Deny shop .* 10.0.0.1")("Done")
	allow("cluster has changed.*The ACL that it replaces .* Sub 10.0.0.1 Deny")
	v.submit("/rule/delete?user=shop&resource=Topic:other", "confirmed=yes", "has no ACL for Topic:other")
	v.ask("/quotas", "subject=Topic:absent&quota=bytesIn&limit=9", "Topic:absent does not exist")("No such subject")
}

func TestASwitchNamesTheNewMasterAlsoIfItIsConfirmedTwice(t *testing.T) {
	t.Parallel()
	_, cfg := startCluster(t, nil, auth.Credentials{})
	v := visit(t, Config{Admin: cfg})
	id := regexp.MustCompile(`/switch\?broker=broker-a&amp;id=(\d)`).FindStringSubmatch(v.shows("/", "Make master"))[1]
	answer := v.ask("/switch?broker=broker-a&id="+id, "", "Make replica #"+id+" the master of broker-a, in place of")
	for range 2 {
		v.hides(answer("Done. Replica #"+id+" is the master of broker-a"), "The request failed")
	}
}

// lossy loses the replies to one kind of request.
type lossy struct {
	adminclient.Transport
	lost code.Request
}

func (l lossy) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	reply, err := l.Transport.Call(ctx, addr, rc, h, data)
	if rc == l.lost {
		return nil, remoting.ErrClosed
	}
	return reply, err
}

func TestAChangeWhoseReplyIsLostIsNotCalledFailed(t *testing.T) {
	_, _, cfg := twoGroups(t, nil)
	cfg.Transport = lossy{cfg.Transport, code.UpdateQuotas}
	v := visit(t, Config{Admin: cfg})
	answer := v.ask("/quotas", "subject=Topic:orders&quota=bytesIn&limit=987&broker=a", "Set the quota")
	v.hides(answer("The change was not confirmed"), "The request failed")
	v.shows("/history", "quota bytesIn: - -> 987")
}

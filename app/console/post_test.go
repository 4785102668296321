package console

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// post requires the status of a POST itself, as a script sees it, and returns the page.
func (v *visitor) post(path, form string, want int) string {
	v.t.Helper()
	script := *v
	script.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	status, page := script.do("POST "+path, form)
	if status != want {
		v.t.Errorf("POST %s with %q has the status %d, want %d", path, form, status, want)
	}
	return page
}

// hiddenFields returns what a browser adds to the input of the form on a page.
func hiddenFields(page string) string {
	form := url.Values{}
	for _, m := range regexp.MustCompile(`"hidden" name="(.*?)" value="(.*?)"`).FindAllStringSubmatch(page, -1) {
		form.Add(m[1], html.UnescapeString(m[2]))
	}
	return form.Encode()
}

func TestHarmMustBeAccepted(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v, admin := visit(t, Config{Admin: cfg}), adminclient.New(cfg)
	for _, topic := range []string{"orders", "sessions", "state"} {
		c.OK(a, code.SendMessage, testcluster.Send(topic, 1, "KEYS", "k"), []byte("x"))
	}
	check.NoError(t, admin.PutKV(t.Context(), routeext.HoldNamespace, "chats", "add c"))
	queues := func(topic string) (all string) {
		for _, b := range check.Must(admin.Brokers(t.Context(), "")) {
			if stored, err := admin.TopicConfig(t.Context(), b.Addr, topic); err == nil {
				all += fmt.Sprintf("%s:%d/%d ", b.Name, stored.ReadQueueNums, stored.WriteQueueNums)
			}
		}
		return strings.TrimSpace(all)
	}
	const saved, unsaved = http.StatusSeeOther, http.StatusUnprocessableEntity
	for _, row := range []struct {
		topic, form string
		status      int
		queues      string
	}{
		{"uneven", "read=2&write=5", unsaved, ""},
		{"uneven", "read=2&write=5&confirmed=yes&accepted=held", unsaved, ""},
		{"uneven", "read=2&write=5&confirmed=yes&accepted=unread-queues", saved, "a:2/5 b:2/5"},
		{"sessions", "read=1&write=1&confirmed=yes&broker=a", unsaved, "a:2/2"},
		{"orders", "read=4&write=4&confirmed=yes", unsaved, "a:2/2"},
		{"orders", "read=4&write=4&confirmed=yes&accepted=moves-keys", saved, "a:4/4 b:4/4"},
		{"chats", "read=4&write=4&confirmed=yes&broker=a", unsaved, "a:2/2"},
		{"state", "read=2&write=2&confirmed=yes&broker=b", unsaved, "a:2/2"},
		{"state", "read=4&write=4&confirmed=yes", unsaved, "a:2/2"},
		{"odd", "read=1&write=1&type=ODD", unsaved, ""},
	} {
		v.post("/topic/edit", "perm=6&topic="+row.topic+"&"+row.form, row.status)
		if got := queues(row.topic); got != row.queues {
			t.Errorf("%s has the queues %q after %s, want %q", row.topic, got, row.form, row.queues)
		}
	}

	question := v.post("/topic/edit", "topic=new&read=2&write=4&perm=6&"+hiddenFields(v.get("/topic/edit")), unsaved)
	check.Equal(t, "the harm is shown", strings.Contains(question, "would read only 2 queues of 4"), true)
	check.Equal(t, "queues before the answer", queues("new"), "")
	v.post("/topic/edit", hiddenFields(question), saved)
	check.Equal(t, "queues after the answer", queues("new"), "a:2/4 b:2/4")
}

func TestAPostThatIsNotCarriedOutIsNoSuccess(t *testing.T) {
	_, _, cfg := twoGroups(t, nil)
	v, stranger := visit(t, Config{Admin: cfg}), visit(t, Config{Admin: cfg, RequireLogin: true})
	v.await("GET /topic?topic=orders", "", "Next offset")
	v.expect("POST /users", "user=u&password=secret", "Done")
	v.expect("POST /rule?user=u", "resource=*&actions=Get&decision=Allow&confirmed=yes", "Done")
	for _, path := range []string{
		"/user/delete?user=u", "/rule?user=u&resource=*&actions=Get&decision=Deny", "/rule/delete?user=u&resource=*",
		"/group/edit?group=billing&retries=1", "/group/delete?group=billing", "/group/dismiss?group=billing",
		"/reset?group=billing&topic=orders&to=end", "/topic/edit?topic=orders&read=2&write=2&perm=4",
		"/topic/delete?topic=orders", "/quotas?subject=Topic:orders&quota=bytesIn&limit=1",
	} {
		page := v.post(path, "", http.StatusUnprocessableEntity)
		check.Equal(t, path+" asks", strings.Contains(hiddenFields(page), "confirmed=yes"), true)
		v.hides(page, "The request failed")
		stranger.post(path, "confirmed=yes", http.StatusForbidden)
	}
}

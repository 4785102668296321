package console

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

func TestHistoryRestoresADeletedTopic(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	target := func(content string) string {
		return html.UnescapeString(regexp.MustCompile(`/restore\?(at|id)=[^"]*`).FindString(content))
	}
	v.createTopic("kept")
	c.OK(a, code.SendMessage, testcluster.Send("kept", 0), []byte("text"))
	v.hides(v.shows("/history?subject=kept", "Created"), "/restore")
	v.expect("POST /topic/delete?topic=kept", "", "Messages that wait for this topic")
	v.expect("POST /topic/delete?topic=kept", "confirmed=yes", "Done")
	page := target(v.shows("/history?subject=kept", "Topic:kept Deleted .* Restore"))
	form := target(v.shows(page, "Topic:kept a Not restored 1 0 "))

	v.createTopic("kept")
	v.expect("POST "+form, "", "the topic kept exists again")
	v.post(form, "", http.StatusUnprocessableEntity)
	v.hides(v.shows(page, "mqadmin deleteTopic -c DefaultCluster -t kept castor topic restore kept -id"), form)
	v.shows(page+"&lang=zh", "未做任何更改；.*a：主题 kept 已再次存在")
	v.expect("POST /topic/delete?topic=kept&lang=en", "confirmed=yes", "Done")
	v.shows(page, "are appended.*Other deletions of this name")
	v.post(form, "", http.StatusOK)
	v.expect("POST "+form, "", "It is restored.")
	v.shows(page, "Topic:kept a Restored 1 1 ")
	v.expect("GET /restore?subject=Topic:<b>", "", "no deletion of Topic:&lt;b&gt;")
	v.expect("GET /restore?subject=Topic:", "", "names neither")
}

func TestARestorationIsAskedAgainIfABrokerGroupHasGone(t *testing.T) {
	c, _, cfg := twoGroups(t, nil)
	third := c.AddBroker(testcluster.Keys{"brokerName": "c"})
	c.AwaitRoute("c")
	v := visit(t, Config{Admin: cfg})
	v.createTopic("kept")
	v.expect("POST /topic/delete?topic=kept", "confirmed=yes", "Done")
	_, page := v.do("GET /restore?subject=Topic:kept", "")
	_, content, _ := strings.Cut(page, "<main")
	c.Crash(third)
	// The form's id may be one that only the lost broker group knows.
	v.submit("/restore?subject=Topic:kept", hiddenFields(content), "nothing was done yet.* a Not restored")
}

package clustercmd

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestHistoryMergesTheGroupsAndNamesOneThatIsDown(t *testing.T) {
	s, _, _ := startTwoGroups(t)
	var h adminclient.History
	check.NoError(t, json.Unmarshal([]byte(s.ok("history -subject Both -since 1h -json", "")), &h))
	check.Equal(t, "groups", h.Events[0].Broker+h.Events[1].Broker, "ab")
	check.Equal(t, "earlier", s.ok("history -until 1h", ""), "No changes were found.\n")
	s.fails("history -since soon", "", "-since")
	s.fails("history -since 1h -until 2h", "", "-until must be later")
	s.Crash(s.Brokers[1])
	exit, out, errs := s.run("history", "")
	if exit != incompleteCode || !strings.Contains(out, "a  Topic:Both created") || !strings.Contains(errs, "of b (") {
		t.Errorf("exit %d, stdout %q, stderr %q", exit, out, errs)
	}
}

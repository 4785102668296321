package admin

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/internal/tools/adminclient"
)

// awaitStatus repeats the status command until it has the given exit code and matching output.
func (c *cluster) awaitStatus(options string, wantExit int, pattern string) (out string) {
	c.t.Helper()
	check.Succeeds(c.t, func() error {
		var exit int
		if exit, out, _ = c.run("status" + options); exit != wantExit || !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("status%s: exit %d, want %d and %s in\n%s", options, exit, wantExit, pattern, out)
		}
		return nil
	})
	return out
}

func TestStatusFollowsFailures(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{Controllers: 3, Brokers: 3})
	c := &cluster{t: t, names: servers.Names, words: strings.NewReplacer(), ran: map[string]bool{}}
	var s adminclient.Status
	check.NoError(t, json.Unmarshal([]byte(c.awaitStatus(" --json", 0, "all 3 replicas")), &s))
	if len(s.Quorums) != 1 || len(s.Quorums[0].Members) != 3 || len(s.Groups[0].Replicas) != 3 {
		t.Fatalf("status %+v", s)
	}
	c.createTopic("T")
	c.until("a send", "sendMessage -t T -p x", "SEND_OK")
	c.until("the message", "printMsg -t T", "BODY: x")
	id := c.must("printMsg -t T", `msgId=(\w+)`)[0]

	replicas := s.Groups[0].Replicas
	first := slices.IndexFunc(replicas, func(r adminclient.ReplicaStatus) bool { return r.Master })
	kill := func(i int) string {
		b := servers.Broker(replicas[(first+i)%3].Addr)
		servers.Crash(b)
		return b.Addr
	}
	c.awaitStatus("", 1, `(?s)leader.*`+kill(0)+` +absent.*cannot fail over.*all 2 replicas`)
	t.Setenv("TMPDIR", t.TempDir())
	c.until("the dead master's message", "queryMsgById -t T -i "+id, "OffsetID: +"+id)
	kill(1)
	c.awaitStatus("", 1, "cannot take sends: .*too few replicas")
	kill(2)
	c.awaitStatus(" -a "+servers.Controllers[0], 1, `broker-a \(not registered\)\n(.*absent.*\n){3}`)
}

package group

import (
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

// TestOldDisk: a replica that does not know how often it has started runs on an old copy of its disk. It takes
// note of what the controllers know, and is in sync when it has caught up.
func TestOldDisk(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		const topic = "Past"
		master := f.AwaitMaster("")
		f.makeTopic(master, topic)
		r := f.Brokers[slices.IndexFunc(f.Brokers, func(b *dev.Server) bool { return b.Addr != master })]
		file := r.StorePath("brokerIdentity-starts")
		starts := func() int {
			t.Helper()
			text, err := os.ReadFile(file)
			n, e := strconv.Atoi(string(text))
			if err != nil || e != nil {
				t.Fatal(err, e)
			}
			return n
		}
		for i := range 3 {
			f.Crash(r) // what comes now it does not acknowledge any more
			if i == 2 {
				check.NoError(t, os.WriteFile(file, []byte("1"), 0o600))
			}
			check.NoError(t, f.send(f.AwaitMaster(""), topic, 0, strconv.Itoa(i)))
			f.Restart(r)
			f.whole()
		}
		if n := starts(); n != 4 { // the controllers knew of three
			t.Errorf("%d starts are counted", n)
		}
		f.Kill(f.Broker(f.AwaitMaster("")))
		if all := f.texts(f.AwaitMaster(master), topic, 0); !slices.Equal(all, []string{"0", "1", "2"}) {
			t.Error(all)
		}
	})
}

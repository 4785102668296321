package member

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// idleMember returns broker 2, which does not run.
func idleMember(t *testing.T, disk vfs.FS) *Member {
	client := transportOf(t).NewClient(nil)
	t.Cleanup(client.Close)
	write(t, disk, path, "C#broker-a#2")
	m := New(Config{Addr: "b:2", IdentityFile: path}, client, &peer{}, disk, clock.Real{}, zap.NewNop())
	m.id.Store(2)
	return m
}

func TestReattachOnlyWhenSafe(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		const master = `{"brokerId":0,"epochList":[{"epoch":5}]}`
		for name, tc := range map[string]struct {
			answer  string
			later   Role // Learned before the restart.
			restart func(*Member)
			want    int32
		}{
			"same master":      {answer: master, want: 5},
			"master restarted": {answer: `{"brokerId":1,"epochList":[{"epoch":5}]}`},
			"later epoch":      {answer: `{"brokerId":0,"epochList":[{"epoch":5},{"epoch":7}]}`},
			"was elected":      {answer: master, later: Role{Epoch: 6, Master: 2, SyncStateSet: []int64{2}}},
			"left the set": {answer: master,
				later: Role{Epoch: 5, SetEpoch: 2, Master: 1, SyncStateSet: []int64{1}}},
			"power loss":   {answer: master, restart: func(m *Member) { m.cfg.Torn = func() bool { return true } }},
			"copied store": {answer: master, restart: func(m *Member) { m.cfg.Addr = "other:2" }},
			"later log": {answer: master,
				restart: func(m *Member) { m.replica = &peer{vitals: Vitals{Epoch: 6}} }},
			"damaged file": {answer: master, restart: func(m *Member) { write(t, m.files.fs, path+"-role", "{") }},
		} {
			addr, _ := liar(t, map[code.Request]script{code.GetBrokerEpochCache: {body: tc.answer}})
			disk := vfs.NewMem(clock.Real{})
			m := idleMember(t, disk)
			for _, r := range []Role{{Epoch: 5, SetEpoch: 1, Master: 1, SyncStateSet: []int64{1, 2}}, tc.later} {
				r.MasterAddr = addr
				m.offer(r)
				check.NoError(t, m.saveRole())
			}
			if m = idleMember(t, disk); tc.restart != nil {
				tc.restart(m)
			}
			m.resumable = m.loadRole()
			if m.reattach(t.Context()); m.known().Epoch != tc.want {
				t.Errorf("%s: role %+v, want epoch %d", name, m.known(), tc.want)
			}
		}
	})
}

func TestPromotionWaitsForTheRemovalOfTheSavedRole(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		disk := vfs.NewMem(clock.Real{})
		m := idleMember(t, disk)
		write(t, disk, path+"-role", "{}")
		elected := Role{Epoch: 6, Master: 2}
		m.offer(elected)
		disk.Inject(func(op vfs.Op, _ string, _, _ int64) error {
			if op == vfs.OpSyncDir {
				return errors.New("injected")
			}
			return nil
		})
		if m.saveRole() == nil || m.mayAssume(elected) || !m.promotionBlocked.Load() {
			t.Error("the promotion went ahead although the removal is not durable")
		}
		disk.Inject(nil)
		if err := m.saveRole(); err != nil || !m.mayAssume(elected) || m.promotionBlocked.Load() {
			t.Errorf("the promotion is still blocked: %v", err)
		}
		if _, err := disk.Stat(path + "-role"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the saved role remains: %v", err)
		}
	})
}

func TestLearnedControllersSurviveARestart(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 3)
		p := startPeer(t, c.addrs[:1], nil)
		r := agree(t, 0, p)
		check.Eventually(t, "the members are saved", func() bool {
			text, _ := p.fs.ReadFile(path + "-controllers")
			return strings.Contains(string(text), c.addrs[2])
		})
		p.kill()
		c.stop(0)
		agree(t, r.Epoch, startPeer(t, c.addrs[:1], p.fs))
	})
}

func TestDirectory(t *testing.T) {
	configured := []string{"alias:1"}
	q := &quorum{directory: &directory{configured: func() []string { return configured }}}
	expect := func(want ...string) {
		t.Helper()
		if got := q.addrs(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("alias:1")
	q.identify("alias:1", "n0")
	q.learn("n0:a:1;n1:[fd00::1]:1;n2:127.0.0.1:1;junk;", true)
	expect("alias:1", "[fd00::1]:1")
	q.learn("n3:d:1;", false)
	expect("alias:1", "[fd00::1]:1", "d:1")
	q.learn("n3:d:1;", true)
	q.learn("", true)
	expect("alias:1", "d:1")
	q.lead("d:1")
	configured = []string{"elsewhere:1"}
	if expect("elsewhere:1"); q.current() != "" {
		t.Error("the leader of the former controllerAddr is kept")
	}
}

func FuzzControllerList(f *testing.F) {
	f.Add("n0:a:1;n1:[::1]:2;")
	f.Fuzz(func(t *testing.T, list string) {
		var d directory
		d.learn(list, true)
		again := ""
		for id, addr := range d.known.Members {
			again += fmt.Sprintf("%s:%s;", id, addr)
		}
		if len(d.known.Members) > maxControllers || d.learn(again, true) {
			t.Fatalf("%q does not survive as %q", list, again)
		}
	})
}

func TestApachesReplicaKeepsItsGroupAtElectionsByHeartbeats(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 1)
		old := freeAddrs(t, 1)[0]
		takeFirstID(t, c.addrs, old+";1")
		p := startPeer(t, c.addrs, nil)
		check.Eventually(t, "it is named", func() bool { return p.ElectsByHeartbeats() == "replica 1 at "+old })
		check.Equal(t, "elections by reports", p.ElectsByReports(), false)
		tell(t, c.addrs, code.CleanBrokerData, &header.CleanControllerBrokerDataRequest{
			BrokerName: "broker-a", BrokerControllerIdsToClean: "1", IsCleanLivingBroker: true,
		})
		check.Eventually(t, "the level rises", p.ElectsByReports)
		check.Equal(t, "what is named", p.ElectsByHeartbeats(), "")
		if p.FoundedLevel() != format.Level1 {
			t.Errorf("founded at level %d", p.FoundedLevel())
		}
	})
}

func TestNewGroupIsFoundedAtTheLevelOfItsFounder(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		p := startPeer(t, startControllers(t, 3).addrs, nil)
		if agree(t, 0, p); p.FoundedLevel() != format.Current {
			t.Errorf("founded at level %d", p.FoundedLevel())
		}
		check.Eventually(t, "the level rises", func() bool { return p.levels.Load().group == format.Current })
	})
}

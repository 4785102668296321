package member

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestThreeBrokersJoin(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 3)
		r, master, others := trio(t, c.addrs)
		ids := []int64{master.ID(), others[0].ID(), others[1].ID()}
		slices.Sort(ids)
		if !slices.Equal(ids, []int64{1, 2, 3}) || !slices.Equal(r.SyncStateSet, ids) || r.Epoch != 1 ||
			r.MasterAddr != master.cfg.Addr {
			t.Errorf("ids %v, role %+v", ids, r)
		}
		for _, p := range append(others, master) {
			p.mu.Lock()
			for i, r := range p.roles {
				if i > 0 && !r.newer(p.roles[i-1]) {
					t.Errorf("after %+v came %+v", p.roles[i-1], r)
				}
			}
			p.mu.Unlock()
			if p.MinInSync() != 2 {
				t.Errorf("promised %d", p.MinInSync())
			}
		}
	})
}

func TestSetIsAltered(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 1)
		r, master, others := trio(t, c.addrs)
		old := Role{Epoch: r.Epoch, SetEpoch: r.SetEpoch - 1}
		if got, err := master.alter(old, r.SyncStateSet...); err != nil || got.SetEpoch != r.SetEpoch {
			t.Errorf("asked again for what is in force, as when the first answer was lost: %+v, %v", got, err)
		}
		if _, err := master.alter(old, master.ID()); !errors.Is(err, ErrFencedSetEpoch) {
			t.Errorf("older set epoch: %v", err)
		}
		_, err := master.alter(Role{Epoch: r.Epoch - 1, SetEpoch: r.SetEpoch}, master.ID())
		if !errors.Is(err, ErrFencedEpoch) {
			t.Errorf("older epoch: %v", err)
		}
		if _, err := others[0].alter(r, others[0].ID()); !errors.Is(err, ErrFencedEpoch) {
			t.Errorf("not the master: %v", err)
		}
		var refused *code.Error
		_, err = master.alter(r, master.ID(), 9)
		if !errors.As(err, &refused) || refused.Code != code.ControllerInvalidReplicas {
			t.Errorf("unknown replica: %v", err)
		}
		_, err = master.alter(r, others[0].ID())
		if !errors.As(err, &refused) || refused.Code != code.ControllerAlterSyncStateSetFailed {
			t.Errorf("without the master: %v", err)
		}
		smaller, err := master.alter(r, master.ID(), others[0].ID())
		if err != nil || smaller.SetEpoch != r.SetEpoch+1 {
			t.Fatalf("%+v, %v", smaller, err)
		}
		check.Eventually(t, "all are told", func() bool { // by their next question
			return master.told().SetEpoch == smaller.SetEpoch && others[1].told().SetEpoch == smaller.SetEpoch
		})
		others[1].kill()
		check.Eventually(t, "a dead replica is refused", func() bool {
			larger, err := master.alter(smaller, r.SyncStateSet...)
			if err == nil { // the controllers have not seen it die
				if smaller, err = master.alter(larger, smaller.SyncStateSet...); err != nil {
					t.Fatal(err)
				}
			}
			return errors.Is(err, ErrNotAlive)
		})
		master.quorum.lead(mute(t))
		_, err = master.alter(smaller, r.SyncStateSet...)
		if !errors.Is(err, ErrUnknown) || errors.Is(err, ErrNotAlive) {
			t.Errorf("refused after an attempt that was not answered, and may be carried out yet: %v", err)
		}
		c.stop(0)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err = master.Reconfigure(ctx,
			Role{Epoch: smaller.Epoch, SetEpoch: smaller.SetEpoch, SyncStateSet: []int64{master.ID()}}, nil)
		if !errors.Is(err, ErrUnknown) {
			t.Errorf("without controllers: %v", err)
		}
	})
}

// TestControllerLeaderDies: roles stay, and the set can be changed.
func TestControllerLeaderDies(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 3)
		r, master, others := trio(t, c.addrs)
		c.stop(c.leader())
		smaller, err := master.alter(r, master.ID(), others[0].ID())
		check.NoError(t, err)
		all := append(others, master)
		check.Eventually(t, "all are told", func() bool {
			return !slices.ContainsFunc(all, func(p *peer) bool { return p.told().SetEpoch != smaller.SetEpoch })
		})
		if now := agree(t, 0, all...); now.Epoch != r.Epoch {
			t.Errorf("%+v after %+v", now, r)
		}
	})
}

// TestMasterDies: killed, and silent.
func TestMasterDies(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*peer){"killed": (*peer).kill, "silent": (*peer).hang} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				c := startControllers(t, 3)
				r, master, others := trio(t, c.addrs)
				check.Eventually(t, "the leader may take silent brokers for dead",
					func() bool { return time.Since(c.since) > 2500*time.Millisecond })
				start := time.Now()
				end(master)
				now := agree(t, r.Epoch, others...)
				t.Logf("%s: told after %v", name, time.Since(start))
				if now.Epoch != r.Epoch+1 || now.Master == r.Master || len(now.SyncStateSet) != 2 {
					t.Errorf("%+v after %+v", now, r)
				}
				back := startPeer(t, c.addrs, master.fs)
				got := agree(t, r.Epoch, append(others, back)...)
				if got.Master != now.Master || back.ID() != r.Master {
					t.Errorf("back as %d under %+v", back.ID(), got)
				}
			})
		})
	}
}

func TestIdentityIsKept(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 1)
		first := startPeer(t, c.addrs, nil)
		agree(t, 0, first)
		first.kill()
		again := startPeer(t, c.addrs, first.fs)
		agree(t, 0, again)
		if again.ID() != 1 {
			t.Errorf("the id is %d after a restart", again.ID())
		}
		check.NoError(t, first.fs.Remove(path))
		again.kill()
		lost := startPeer(t, c.addrs, first.fs)
		check.Eventually(t, "it has a new id", func() bool { return lost.ID() == 2 })
	})
}

// TestAnswerToApplicationLost: who starts with an application of its own gets what it has applied for.
func TestAnswerToApplicationLost(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 1)
		fs := vfs.NewMem(clock.Real{})
		write(t, fs, path+"-temp", "C#broker-a#1#127.0.0.1:1;5")
		takeFirstID(t, c.addrs, "127.0.0.1:1;5")
		again := startPeer(t, c.addrs, fs)
		agree(t, 0, again)
		rivalFS := vfs.NewMem(clock.Real{})
		write(t, rivalFS, path+"-temp", "C#broker-a#1#127.0.0.1:2;5")
		rival := startPeer(t, c.addrs, rivalFS)
		check.Eventually(t, "a rival gets another id", func() bool { return rival.ID() == 2 })
		if again.ID() != 1 {
			t.Errorf("the id is %d", again.ID())
		}
	})
}

// TestControllersLoseTheirData: the broker keeps its id, and its role until there is one in a later epoch.
func TestControllersLoseTheirData(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 1)
		p := startPeer(t, c.addrs, nil)
		r := agree(t, 0, p)
		p.mu.Lock()
		p.vitals.Epoch = 7 // from a life before
		p.mu.Unlock()
		c.stop(0)
		c.dirs[0] = t.TempDir()
		c.start(0)
		check.Eventually(t, "the controllers know the broker", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r, err := p.client.Call(ctx, c.addrs[0], code.BrokerHeartbeat, p.heartbeat(), nil)
			return err == nil && r.Err() == nil
		})
		if now := agree(t, r.Epoch, p); now.Epoch <= 7 || p.ID() != 1 {
			t.Errorf("role %+v, id %d", now, p.ID())
		}
	})
}

func TestPromiseIsRenewed(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 1)
		p := startPeer(t, c.addrs, nil)
		agree(t, 0, p)
		p.least.Store(1)
		check.Eventually(t, "the controllers know of the smaller minimum", func() bool { return p.MinInSync() == 1 })
	})
}

// TestDisown: who says that he is about to drop what he had acknowledged leaves the set, and can come back.
func TestDisown(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 1)
		takeFirstID(t, c.addrs, freeAddrs(t, 1)[0]+";1") // The group then elects by heartbeats.
		r, master, others := trio(t, c.addrs)
		p := others[0]
		p.torn.Store(true)
		p.Disown()
		check.Eventually(t, "the controllers know", func() bool {
			return !p.torn.Load() &&
				!slices.Contains(p.told().SyncStateSet, p.ID())
		})
		check.Eventually(t, "the master knows", func() bool { return master.told().SetEpoch == p.told().SetEpoch })
		if got := master.told(); got.Epoch != r.Epoch || got.Master != master.ID() {
			t.Fatalf("another role: %+v", got)
		}
		if _, err := master.alter(r, master.ID()); !errors.Is(err, ErrFencedSetEpoch) {
			t.Errorf("a wish from before: %v", err)
		}
		again, err := master.alter(master.told(), r.SyncStateSet...)
		check.NoError(t, err)
		check.Eventually(t, "it is told that it is back", func() bool { return p.told().SetEpoch == again.SetEpoch })
	})
}

// TestHungControllers: two of five take connections and never answer, one address is of nobody.
func TestHungControllers(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startControllers(t, 3)
		addrs := append(freeAddrs(t, 1), c.addrs...)
		for range 2 {
			addrs = append([]string{mute(t)}, addrs...)
		}
		// No request times out, so any wait for a hung controller would last until the test fails.
		r, master, others := trio(t, addrs, func(m *Member) { m.quorum.timeout = time.Hour })
		start := time.Now()
		others[0].kill()
		if _, err := master.alter(r, master.ID(), others[1].ID()); err != nil {
			t.Error(err)
		}
		check.Eventually(t, "the brokers have lived longer than their timeout",
			func() bool { return time.Since(start) > silence+time.Second })
		if now := agree(t, 0, master, others[1]); now.Epoch != r.Epoch {
			t.Errorf("%+v: a master whose heartbeats to two controllers hang was taken for dead", now)
		}
	})
}

// TestRefusedStarts: what only an operator can put right.
func TestRefusedStarts(t *testing.T) {
	for name, edit := range map[string]func(c *Config, fs vfs.FS){
		"name":     func(c *Config, _ vfs.FS) { c.Name = "a#b" },
		"cluster":  func(c *Config, _ vfs.FS) { c.Cluster = "" },
		"identity": func(_ *Config, fs vfs.FS) { write(t, fs, path, "D#broker-a#1") },
		"temp":     func(_ *Config, fs vfs.FS) { write(t, fs, path+"-temp", "rubbish") },
	} {
		fs := vfs.NewMem(clock.Real{})
		cfg := Config{Cluster: "C", Name: "broker-a", Addr: "a:1", IdentityFile: path, Controllers: func() []string { return nil }}
		edit(&cfg, fs)
		cl := remoting.NewClient(nil, nil)
		if err := New(cfg, cl, nil, fs, clock.Real{}, zap.NewNop()).Run(t.Context()); err == nil {
			t.Errorf("%s: it runs", name)
		}
		cl.Close()
	}
}

package olddata

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/app/cli/backupcmd"
	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestDataOfEachReleaseOpensWhole(t *testing.T) {
	for _, r := range Releases(t) {
		for _, f := range forms {
			t.Run(r.Number+"-"+f.name, func(t *testing.T) {
				simnet.InVirtualTime(t, func(t *testing.T) {
					a := newArchive(t, f.archive(r.Number))
					a.open(t, f.controllers)
					a.checkNameServer()
					if f.controllers > 0 {
						a.checkControllers()
					}
					a.checkBrokers(a.brokerKeys()...)
				})
			})
		}
	}
}

// The backup is restored into a single broker, which reads the cold objects of its origin.
func TestBackupOfEachReleaseIsRestoredWhole(t *testing.T) {
	for _, r := range Releases(t) {
		if !HasUsersAndCold(r.Level) {
			continue
		}
		t.Run(r.Number, func(t *testing.T) {
			a := newArchive(t, forms[0].archive(r.Number))
			keys := a.brokerKeys()[0]
			keys["enableControllerMode"] = "false"
			keys["storePathRootDir"] = filepath.Join(a.dir, "restored")
			file := filepath.Join(a.dir, "restored.conf")
			check.NoError(t, child.WriteConfig(file, keys))
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(a.Ended)) // The command takes no clock.
				args := []string{"-c", file, "-i", filepath.Join(a.dir, backupFile)}
				check.NoError(t, backupcmd.Restore(t.Context(), args, nil, io.Discard, io.Discard))
			})
			simnet.InVirtualTime(t, func(t *testing.T) {
				a.open(t, 0)
				a.checkBrokers(keys)
			})
		})
	}
}

func TestArchivesAreSmall(t *testing.T) {
	total := 0
	for _, path := range check.Must(filepath.Glob("testdata/*")) {
		total += len(check.Must(os.ReadFile(path)))
	}
	if total > 5_000_000 {
		t.Errorf("the archives have %d bytes, want at most 5 MB", total)
	}
}

// pastClock is behind the test's.
type pastClock struct {
	clock.Real
	behind time.Duration
}

func (c pastClock) Now() time.Time { return time.Now().Add(-c.behind) }
func (c pastClock) NowMs() int64   { return c.Now().UnixMilli() }

// archive is a cluster of this code on the files of a release.
type archive struct {
	*testcluster.Cluster
	manifest
	dir   string
	clock pastClock
}

func newArchive(t *testing.T, path string) *archive {
	dir, m := unpack(t, path)
	return &archive{dir: dir, manifest: m}
}

// open starts the name server and the controllers, a second after those of the release have ended.
func (a *archive) open(t *testing.T, controllers int) {
	a.Cluster = testcluster.Start(t, testcluster.Options{Controllers: controllers, NamesKeys: a.keys(a.Servers[0])})
	a.clock.behind = time.Since(a.Ended) - time.Second
	for _, s := range a.Quorum { // They are new and empty.
		a.Shutdown(s)
	}
	for i, s := range a.Quorum {
		s.Addr = a.Servers[1+i].Addr
		s.Conf = testcluster.Merge(s.Conf, a.keys(a.Servers[1+i]))
		// Only a controller that reads a file looks for its own folder in controllerStorePath.
		s.Conf["controllerStorePath"] = raftFolder(s.Conf["controllerStorePath"])
		s.Clock = a.clock
	}
	a.Restart(a.Quorum...)
}

// keys returns the keys of a server, with the paths into the extracted archive.
func (a *archive) keys(s server) testcluster.Keys {
	keys := testcluster.Merge(s.Keys)
	for _, key := range []string{"kvConfigPath", "controllerStorePath", "storePathRootDir", "coldStorePath"} {
		if keys[key] != "" {
			keys[key] = filepath.Join(a.dir, keys[key])
		}
	}
	return keys
}

func (a *archive) brokerKeys() (all []testcluster.Keys) {
	for _, s := range a.Servers {
		if s.Kind == "broker" {
			all = append(all, a.keys(s))
		}
	}
	return all
}

func (a *archive) checkNameServer() {
	var h header.GetKVConfigResponse
	r := a.OK(a.Names, code.GetKVConfig, &header.GetKVConfigRequest{Namespace: "n", Key: "k"}, nil)
	check.NoError(a.T, r.Decode(&h))
	check.Equal(a.T, "the value on the name server", fmt.Sprint(h.Value), "v")
}

// checkControllers runs before any broker, because controllers can also learn a group from its
// stores.
func (a *archive) checkControllers() {
	got := AskControllers(a.Client, a.addrs("controller"))
	check.Equal(a.T, "the replicas", fmt.Sprint(got.Replicas), fmt.Sprint(a.Election.Replicas))
	if got.MasterEpoch < a.Election.MasterEpoch { // An orderly stop hands the role over.
		a.T.Errorf("the master epoch has fallen from %d to %d", a.Election.MasterEpoch, got.MasterEpoch)
	}
}

// checkBrokers checks the state, and again after the servers have been stopped until all that waits
// is due.
func (a *archive) checkBrokers(brokers ...testcluster.Keys) {
	for _, keys := range brokers {
		a.NewBroker(keys).Clock = a.clock
	}
	Check(a.startBrokers(), a.State)
	for _, s := range slices.Concat(a.Brokers, a.Quorum) {
		a.Shutdown(s)
	}
	time.Sleep(LastDue)
	a.Restart(a.Quorum...)
	CheckDue(a.startBrokers(), a.State)
}

// startBrokers waits until the brokers serve.
func (a *archive) startBrokers() *Group {
	a.Restart(a.Brokers...)
	g := &Group{Client: NewClient(a.T, a.State.Level), Clock: a.clock}
	for _, b := range a.Brokers {
		g.Replicas = append(g.Replicas, b.Addr)
	}
	g.AwaitReady()
	for _, addr := range g.Replicas { // Nobody has finished the upgrade.
		check.Equal(a.T, "the format level of "+addr, g.status(addr, "formatLevel"), int64(format.Oldest))
	}
	return g
}

package olddata

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

var (
	release = flag.String("release", "", "write the archives of the release with this `number`")
	binary  = flag.String("castor", "", "the `binary` of that release")
)

// TestWrite is the work of scripts/old-data.
func TestWrite(t *testing.T) {
	if *release == "" {
		t.Skip("scripts/old-data runs this")
	}
	all := Releases(t)
	i := slices.IndexFunc(all, func(r Release) bool { return r.Number == *release })
	check.Equal(t, *release+" is a release", i >= 0, true)
	for _, f := range forms {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			write(t, f, all[i].Level)
		})
	}
}

// writer runs the servers of a release in the folder of an archive.
type writer struct {
	Group
	dir                  string
	names                *testcluster.Process
	controllers, brokers []*testcluster.Process
	manifest             manifest
}

func write(t *testing.T, f form, level format.Level) {
	w := &writer{Group: Group{Client: NewClient(t, level), Clock: clock.Real{}}, dir: t.TempDir()}
	w.start(t, f, level)
	if f.controllers > 0 && f.killed {
		w.forceRaftSnapshot()
	}
	if f.controllers > 0 { // The raft log gets a second election, and the stores a second epoch.
		master := w.brokers[slices.Index(w.Replicas, w.Master)]
		master.End(syscall.SIGKILL)
		AwaitMaster(w.Client, slices.DeleteFunc(slices.Clone(w.Replicas), func(a string) bool { return a == w.Master }))
		w.launch(master)
		w.AwaitReady()
	}
	w.OK(w.names.Addr, code.PutKVConfig, &header.PutKVConfigRequest{Namespace: "n", Key: "k", Value: "v"}, nil)
	w.manifest.State = Write(&w.Group, level)
	if f.controllers > 0 && !f.killed && HasUsersAndCold(level) {
		backup := exec.Command(*binary, "backup", "-n", w.names.Addr, "-g", BrokerName, "-o", backupFile)
		backup.Dir = w.dir
		backup.Env = []string{"ROCKETMQ_ACCESS_KEY=" + Admin, "ROCKETMQ_SECRET_KEY=" + AdminPassword}
		if out, err := backup.CombinedOutput(); err != nil {
			t.Fatalf("castor backup: %v: %s", err, out)
		}
	}
	if f.controllers > 0 {
		w.manifest.Election = AskControllers(w.Client, w.manifest.addrs("controller"))
	}
	w.end(f.killed)
	w.manifest.Ended = time.Now().UTC()
	text := check.Must(json.MarshalIndent(w.manifest, "", " "))
	check.NoError(t, os.WriteFile(filepath.Join(w.dir, manifestFile), text, 0o600))
	pack(t, w.dir, f.archive(*release))
}

func (w *writer) start(t *testing.T, f form, level format.Level) {
	w.names = testcluster.NewProcess(t, "namesrv", "namesrv", testcluster.Keys{"kvConfigPath": "namesrv/kvConfig.json"})
	w.add("namesrv", w.names)
	var peers, addrs []string
	for i := range f.controllers {
		name := fmt.Sprint("n", i)
		p := testcluster.NewProcess(t, "controller", name, testcluster.Keys{"controllerStorePath": name})
		w.controllers = append(w.controllers, p)
		peers = append(peers, name+"-"+p.Addr)
		addrs = append(addrs, p.Addr)
	}
	for _, p := range w.controllers {
		p.Conf["controllerDLegerPeers"] = strings.Join(peers, ";")
		w.add("controller", p)
	}
	keys := testcluster.Merge(BrokerKeys(level), testcluster.Keys{
		"brokerName": BrokerName, "namesrvAddr": w.names.Addr, "watchdogTimeoutMillis": "0",
		"enableControllerMode": fmt.Sprint(f.controllers > 0), "controllerAddr": strings.Join(addrs, ";"),
		"controllerHeartBeatTimeoutMills": "10000", "portKeeperMillis": "0",
	})
	if HasUsersAndCold(level) {
		keys["coldStorePath"] = coldFolder
		check.NoError(t, os.Mkdir(filepath.Join(w.dir, coldFolder), 0o700))
	}
	for i := range f.brokers {
		name := fmt.Sprint("b", i)
		p := testcluster.NewProcess(t, "broker", name, keys)
		p.Conf["storePathRootDir"] = name
		w.brokers = append(w.brokers, p)
		w.Replicas = append(w.Replicas, p.Addr)
		w.add("broker", p)
	}
	w.AwaitReady()
}

func (w *writer) add(kind string, p *testcluster.Process) {
	w.manifest.Servers = append(w.manifest.Servers, server{Kind: kind, Addr: p.Addr, Keys: p.Conf})
	w.launch(p)
}

// launch starts a server in the folder of the archive, so that its files need name no folder of
// this machine.
func (w *writer) launch(p *testcluster.Process) { p.Launch("env", "-C", w.dir, *binary) }

// forceRaftSnapshot fills the raft log with claims of a taken broker id, until the controllers cut
// it.
func (w *writer) forceRaftSnapshot() {
	const entries, senders = 10_240, 64
	var leader header.GetMetaDataResponse
	check.NoError(w.T, w.OK(w.controllers[0].Addr, code.ControllerGetMetadataInfo, nil, nil).Decode(&leader))
	claim := &header.ApplyBrokerIdRequest{
		ClusterName: "DefaultCluster", BrokerName: BrokerName, AppliedBrokerID: 1, RegisterCheckCode: "taken",
	}
	var all sync.WaitGroup
	for range senders {
		all.Go(func() {
			for range entries / senders {
				// It is refused.
				_, _ = w.Call(leader.ControllerLeaderAddress, code.ControllerApplyBrokerID, claim, nil)
			}
		})
	}
	all.Wait()
	file := filepath.Join(raftFolder(filepath.Join(w.dir, w.controllers[0].Name)), "raft.db")
	check.Eventually(w.T, "raft.db has a snapshot", func() bool {
		return bytes.Contains(check.Must(os.ReadFile(file)), []byte("snapshot"))
	})
}

// end stops the brokers and then the others. Or it kills the controllers first, so that they elect
// nobody.
func (w *writer) end(kill bool) {
	order, signal := slices.Concat(w.brokers, w.controllers), syscall.SIGTERM
	if kill {
		order = slices.Concat(w.controllers, w.brokers)
		signal = syscall.SIGKILL
	}
	for _, p := range append(order, w.names) {
		p.End(signal)
	}
}

package container

import (
	"fmt"
	"os"
	"regexp"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// dledgerFiles has the weak defaults that Apache RocketMQ writes into a file.
func (f *fixture) dledgerFiles(more string) (files, addrs []string) {
	ports, err := freeport.Find("127.0.0.1", 3)
	if err != nil {
		f.Fatal(err)
	}
	for _, port := range ports {
		addrs = append(addrs, "127.0.0.1:"+port)
	}
	common := fmt.Sprintf("enableDLegerCommitLog=true dLegerGroup=g dLegerPeers=n0-%s;n1-%s;n2-%s minInSyncReplicas=1 "+
		"allAckInSyncStateSet=false controllerHeartBeatTimeoutMills=3000 ", addrs[0], addrs[1], addrs[2])
	for i := range addrs {
		files = append(files, f.file(fmt.Sprint("r", i), fmt.Sprint(common, more, " dLegerSelfId=n", i)))
	}
	return files, addrs
}

func (f *fixture) awaitCopies(n int) {
	f.Helper()
	f.await(fmt.Sprintf("%d replicas in sync", n), func() any { return f.mqadmin("status") })
}

func TestDLedgerReplacesDisksAndNeedsAMajority(t *testing.T) {
	f := newFixture(t)
	files, addrs := f.dledgerFiles("")
	var members [3]*Container
	var kill [3]func()
	for i, file := range files {
		if members[i], kill[i] = f.container(file); i > 0 {
			f.awaitCopies(i + 1)
		}
	}
	f.contains(f.mqadmin("status"), "a majority of dLegerPeers")
	f.await("format level 8", func() any { return f.mqadmin("status") })
	f.send(members[0], "r", "first")
	for _, i := range []int{0, 1, 0} {
		kill[i]()
		f.awaitCopies(2)
		check.NoError(f, os.RemoveAll(strings.TrimSuffix(files[i], ".conf")))
		members[i], kill[i] = f.container(files[i])
		f.awaitCopies(3)
		f.await("g has 3 members, joined true", func() any {
			m, err := f.client.ControllerMetadata(t.Context(), addrs[i:i+1])
			if err != nil {
				return err
			}
			joined := m.ControllerLeaderID != ""
			return fmt.Sprintf("%s has %d members, joined %t", m.Group, strings.Count(m.Peers, ";"), joined)
		})
	}
	kill[2]()
	f.send(members[0], "r", "second")
	f.holds(members[1], "r", "first second")
	kill[1]()
	if got := fmt.Sprint(f.trySend(f.queue(members[0], "r"), "alone")); strings.Contains(got, "SEND_OK") {
		t.Errorf("a minority answered %s", got)
	}
}

func TestDLedgerFirstElectionWaitsForASlowStore(t *testing.T) {
	f := newFixture(t)
	alone, kill := f.container(f.file("r2", ""))
	f.send(alone, "r", "imported")
	kill()
	files, addrs := f.dledgerFiles("")
	recovered := make(chan struct{})
	release := sync.OnceFunc(func() { close(recovered) })
	defer release()
	f.disk = vfs.Faulty(vfs.Unsynced{}, func(_ vfs.Op, path string, _, _ int64) error {
		if vfs.Within(f.dir+"/r2", path) {
			<-recovered
		}
		return nil
	})
	f.container(files[2])
	f.container(files[1])
	empty, _ := f.container(files[0])
	f.await("2 registered", func() any {
		info, err := f.client.SyncStateSets(t.Context(), addrs, []string{"r"})
		if err != nil {
			return err
		}
		return fmt.Sprint(len(info.ReplicasInfoTable["r"].NotInSyncReplicas), " registered")
	})
	release()
	f.awaitCopies(3)
	f.holds(empty, "r", "imported")
}

func TestDLedgerPreferredLeaderTakesOver(t *testing.T) {
	f := newFixture(t)
	files, _ := f.dledgerFiles("preferredLeaderId=n2")
	other, _ := f.container(files[0], files[1])
	f.send(other, "r", "before")
	preferred, _ := f.container(files[2])
	f.awaitStatus(preferred, "r", "2 of 3 replicas in sync") // Only a master reports this.
	f.holds(preferred, "r", "before")
}

func TestMasterWithAHungDiskClosesItsPorts(t *testing.T) {
	f := newFixture(t)
	var hung atomic.Bool
	repaired := make(chan struct{})
	repair := sync.OnceFunc(func() { close(repaired) })
	defer repair()
	defer func() {
		if t.Failed() { // Only the stacks say what waits for the disk.
			_ = pprof.Lookup("goroutine").WriteTo(t.Output(), 1)
		}
	}()
	f.disk = vfs.Faulty(vfs.Unsynced{}, func(_ vfs.Op, path string, _, _ int64) error {
		if hung.Load() && vfs.Within(f.dir+"/r0", path) {
			<-repaired
		}
		return nil
	})
	files, _ := f.dledgerFiles("preferredLeaderId=n0")
	master, _ := f.container(files[0])
	others, _ := f.container(files[1], files[2])
	f.awaitStatus(master, "r", "2 of 3 replicas in sync")
	f.awaitCopies(3) // A disk that hangs during a change of role leaves a replica that passes sends on.
	q := f.queue(master, "r")
	hung.Store(true)
	f.await("connection refused", func() any { return f.trySend(q, "stuck") })
	f.send(others, "r", "during")
	repair()
	f.holds(master, "r", "during")
}

func TestDLedgerSurvivorRevivesTheQuorum(t *testing.T) {
	t.Parallel()
	for name, survivor := range map[string]int{"master": 0, "follower": 1} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			files, addrs := f.dledgerFiles("preferredLeaderId=n0")
			ports, err := freeport.Find("127.0.0.1", 6)
			check.NoError(f, err)
			var members [3]*Container
			var kill [3]func()
			for i, file := range files { // An emptied member stands for its predecessor only at the same address.
				text, err := os.ReadFile(file)
				check.NoError(f, err)
				own := fmt.Sprintf("listenPort=%s\nhaListenPort=%s\nfastListenPort=-1", ports[i], ports[3+i])
				changed := strings.Replace(string(text), "listenPort=0", own, 1)
				check.NoError(f, os.WriteFile(file, []byte(changed), 0o600))
				members[i], kill[i] = f.container(file)
			}
			f.awaitStatus(members[0], "r", "2 of 3 replicas in sync")
			f.send(members[0], "r", "before")
			f.holds(members[survivor], "r", "before")
			f.await(`"Laggards":1`, func() any { // The store knows that two of three members confirm.
				text, _ := os.ReadFile(fmt.Sprintf("%s/r%d/castor.identity", f.dir, survivor))
				return string(text)
			})
			lost := []int{2, 1 - survivor}
			for _, i := range lost {
				kill[i]()
				check.NoError(f, os.RemoveAll(strings.TrimSuffix(files[i], ".conf")))
			}
			f.await("castor admin reviveQuorum -a", func() any { return f.mqadmin("status") })
			f.await("exit 0", func() any { // It is refused until the survivor has given up its leader.
				var out strings.Builder
				exit := mqadmin.Main(t.Context(), []string{"reviveQuorum", "-a", addrs[survivor]}, &out, &out)
				return fmt.Sprint("exit ", exit, ": ", out.String())
			})
			for joined, i := range lost {
				members[i], kill[i] = f.container(files[i])
				f.await(fmt.Sprint(2+joined, " members"), func() any {
					out := f.mqadmin("getControllerMetaData", "-a", addrs[survivor])
					return fmt.Sprint(strings.Count(out, "#Peer:"), " members")
				})
			}
			// A follower cannot prove its log complete, unless the set has shrunk between the two losses.
			wayOut := regexp.MustCompile(`no store is known .*? mqadmin (electMaster .*? --acceptLoss)`)
			f.await("3 replicas in sync", func() any {
				status := f.mqadmin("status")
				if match := wayOut.FindStringSubmatch(status); match != nil && name == "follower" {
					return f.mqadmin(strings.Fields(strings.Replace(match[1], "CONTROLLER", addrs[survivor], 1))...)
				}
				return status
			})
			f.send(members[survivor], "r", "after")
			for _, m := range members {
				f.holds(m, "r", "before after")
			}
		})
	}
}

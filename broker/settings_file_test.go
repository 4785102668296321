package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// settleTime lets a restarted replica join its group, and its master count the edits.
const settleTime = 15 * time.Second

// useFile restarts a broker with a file of its own.
func (b *testBroker) useFile(text string) {
	b.keys["brokerConfigPath"] = filepath.Join(b.t.TempDir(), "broker.conf")
	b.restartWithFile(text)
}

func (b *testBroker) fileText() string {
	return string(check.Must(os.ReadFile(b.keys["brokerConfigPath"])))
}

// restartWithFile replaces the file, and restarts the broker with its values.
func (b *testBroker) restartWithFile(text string) {
	b.stop()
	check.NoError(b.t, os.WriteFile(b.keys["brokerConfigPath"], []byte(text), 0o600))
	for _, p := range check.Must(conf.ParseProperties([]byte(text))) {
		b.keys[p.Key] = p.Value
	}
	b.start()
	time.Sleep(settleTime)
}

// editLine changes one line of the file as an operator would, and restarts the broker.
func (b *testBroker) editLine(key, value string) {
	b.restartWithFile(string(check.Must(conf.EditProperties([]byte(b.fileText()), map[string]string{key: value}))))
}

// snapshot copies the store, and returns a function that stops the broker and puts the copy in its place.
func (b *testBroker) snapshot() (restore func()) {
	root, saved := b.keys["storePathRootDir"], check.MemoryDir(b.t)
	b.stop()
	check.NoError(b.t, os.CopyFS(saved, os.DirFS(root)))
	b.start()
	time.Sleep(settleTime)
	return func() {
		b.stop()
		check.NoError(b.t, os.RemoveAll(root))
		check.NoError(b.t, os.CopyFS(root, os.DirFS(saved)))
	}
}

// startWithFiles starts a group of one, two or three replicas, whose files have a retention of 72 hours.
func startWithFiles(t *testing.T, replicas int) (group []*testBroker) {
	switch replicas {
	case 1:
		group = append(group, startBroker(t, nil))
	case 2:
		g := startGroup(t, nil)
		group = append(group, g.replica, g.master)
	default:
		g := startTrio(t, nil)
		group = append(group, g.follower, g.other, g.master)
	}
	for _, b := range group {
		b.useFile("fileReservedTime=72\n")
	}
	return group
}

// wantHours checks the retention of all replicas, and how many of them have an edit that waits.
func wantHours(group []*testBroker, hours int32, waiting int) {
	t := group[0].t
	t.Helper()
	for _, b := range group {
		check.Equal(t, "hours", b.conf.Load().FileReservedTime, hours)
		if b.statusOf("settingsUnlogged") != "" {
			waiting--
		}
	}
	check.Equal(t, "missing edits that wait", waiting, 0)
}

// fileEvents returns the changes that the history has from files, the newest first.
func (b *testBroker) fileEvents() (text string) {
	for _, e := range b.client.events(adminext.HistoryQuery{}) {
		if e.Request == "FILE_EDIT" {
			text += fmt.Sprint(e.Changes)
		}
	}
	return text
}

func TestValueThatABrokerWroteIsNoEditAfterARestore(t *testing.T) {
	for _, restored := range []string{"store", "file", "store and file"} {
		for _, written := range []string{"1", "500"} {
			t.Run(restored+" "+written, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					g := startWithFiles(t, 2)
					restore := g[0].snapshot()
					g[0].setKeys("fileReservedTime=" + written)
					file := g[0].fileText()
					if strings.Contains(restored, "file") {
						g[0].setKeys("fileReservedTime=90")
					}
					g[1].setKeys("fileReservedTime=100")
					if strings.Contains(restored, "store") {
						restore()
					}
					g[0].restartWithFile(file)
					wantHours(g, 100, 0)
				})
			})
		}
	}
}

func TestSingleBrokerWithARestoredFileOrStoreKeepsItsRetention(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startWithFiles(t, 1)
		b := g[0]
		restore := b.snapshot()
		for _, written := range []string{"1", "5000"} {
			b.setKeys("fileReservedTime=" + written)
			file := b.fileText()
			b.setKeys("fileReservedTime=720")
			b.restartWithFile(file)
			wantHours(g, 720, 0)
		}
		for _, tt := range []struct {
			written string
			want    int32
		}{{"800", 800}, {"1", 72}} {
			b.setKeys("fileReservedTime=" + tt.written)
			restore()
			b.restartWithFile(b.fileText())
			wantHours(g, tt.want, 0)
		}
		b.editLine("fileReservedTime", "9")
		wantHours(g, 9, 0)
		check.Equal(t, "the history", b.fileEvents(), "[{fileReservedTime 72 9}]")
	})
}

func TestDangerousEditWaitsForMostFiles(t *testing.T) {
	for _, replicas := range []int{2, 3} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startWithFiles(t, replicas)
				g[0].editLine("fileReservedTime", "100")
				wantHours(g, 100, 0)
				g[0].editLine("fileReservedTime", "72") // The others still have that line.
				g[0].restartWithFile(g[0].fileText())
				wantHours(g, 100, 1)
				g[0].wantStatus("settingsUnlogged", "waits until most replicas")
				g[1].editLine("fileReservedTime", "48")
				wantHours(g, 100, 2)
				for _, b := range g {
					b.editLine("fileReservedTime", "48")
					wantHours(g, 48, 0)
				}
				events := g[0].fileEvents()
				for _, want := range []string{"[{fileReservedTime 72 100}]", "[{fileReservedTime 100 48}]"} {
					check.Equal(t, want+" in "+events, strings.Count(events, want), 1)
				}
			})
		})
	}
}

func TestWaitingEditEndsWithItsCause(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startWithFiles(t, 2)
		g[1].setKeys("fileReservedTime=720")
		g[0].editLine("fileReservedTime", "1")
		wantHours(g, 720, 1)
		g[0].editLine("fileReservedTime", "72")
		wantHours(g, 720, 0)

		g[0].editLine("fileReservedTime", "1")
		g[1].setKeys("fileReservedTime=500")
		g[1].editLine("fileReservedTime", "1") // The command has ended the other replica's edit.
		wantHours(g, 500, 1)
		g[1].setKeys("fileReservedTime=500")
		wantHours(g, 500, 0)
	})
}

// The replica has been away, so the retention that it remembers is shorter than its edit.
func TestEditIsJudgedByTheCurrentValueOfTheGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startWithFiles(t, 2)
		g[0].stop()
		time.Sleep(settleTime)
		g[1].setKeys("fileReservedTime=720")
		g[0].editLine("fileReservedTime", "100")
		wantHours(g, 720, 1)
		for _, b := range g { // A master does not rely on the sender's judgement.
			stale := settings.Proposal{Group: "b", Values: map[string]string{"fileReservedTime": "100"}, FileOf: "a:1"}
			_, err := b.settings.Accept(stale)
			check.Equal(t, "the master answers", err == nil, b.ha.Role().IsMaster)
		}
		wantHours(g, 720, 1)
	})
}

func TestHandEditOfAWrittenValueCounts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startWithFiles(t, 2)
		g[0].setKeys("fileReservedTime=48")
		g[1].editLine("fileReservedTime", "48")
		for _, hours := range []int32{72, 48} { // Each value has been in the file before.
			for _, b := range g {
				b.editLine("fileReservedTime", fmt.Sprint(hours))
			}
			wantHours(g, hours, 0)
		}
	})
}

func TestRollingEditOfAKeyThatNeedsARestartNeedsOnlyOne(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startWithFiles(t, 2)
		g[0].editLine("brokerTopicEnable", "false")
		check.Equal(t, "the row", g[1].store.State.Settings()["brokerTopicEnable"], "true")
		g[1].editLine("brokerTopicEnable", "false")
		for _, b := range g {
			check.Equal(t, "the value", b.conf.Load().BrokerTopicEnable, false)
			b.wantStatus("settingsUnapplied", "")
			b.wantStatus("settingsUnlogged", "")
		}
	})
}

func TestOneFileExemptsNoRequestFromTheChecks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, securedReplicas())
		g.master.login("root").send("T", 0, "private")
		first, second := g.replica, g.master
		first.edit("authLogOnly=true")
		time.Sleep(settleTime)
		check.Equal(t, "ready", first.readiness.Ready(), nil)
		first.client.refused(code.PullMessage, pullRequest("G", "T", 0, 0), nil, code.NoPermission, "")
		second.edit("authLogOnly=true")
		time.Sleep(settleTime)
		for _, b := range []*testBroker{first, second} {
			_, list := b.client.pull("G", "T", 0, 0)
			check.Equal(t, "messages", len(list), 1)
		}
	})
}

func TestStrongerProtectionWaitsForMostFilesAndTheMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := securedReplicas()
		keys["authLogOnly"] = "true"
		g := startTrio(t, keys)
		for i, b := range []*testBroker{g.follower, g.other, g.master} {
			b.edit("authLogOnly=false")
			time.Sleep(settleTime)
			check.Equal(t, "the row", b.store.State.Settings()["authLogOnly"], fmt.Sprint(i < 2))
			check.NoError(t, g.master.settings.Exposed())
		}
		g.master.client = g.master.login("root")
		check.Equal(t, "the history", g.master.fileEvents(), "[{authLogOnly true false}]")
	})
}

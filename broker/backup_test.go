package broker

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/backup"
)

type backupBuffer struct{ bytes.Buffer }

func (*backupBuffer) Commit() error { return nil }

// restoredStore backs up a broker, calls meanwhile after each frame, and returns a new store.
func restoredStore(t *testing.T, from *testBroker, meanwhile func()) string {
	t.Helper()
	call := func(_ context.Context, request code.Request, body []byte) ([]byte, error) {
		return from.client.ok(request, nil, string(body)).Body, nil
	}
	var file backupBuffer
	if _, err := backup.Fetch(t.Context(), call, &file, func(_, _ int64) error { meanwhile(); return nil }); err != nil {
		t.Fatal(err)
	}
	cfg := *from.conf.Load()
	cfg.StorePathRootDir = t.TempDir()
	cfg.StorePathCommitLog = cfg.StorePathRootDir + "/commitlog"
	storeConfig, err := StoreConfig(&cfg)
	check.NoError(t, err)
	_, err = backup.Restore(&file, storeConfig, zap.NewNop(), func(_, _ int64) error {
		if _, err := New(&cfg, Options{}); err == nil || !strings.Contains(err.Error(), "has not finished") {
			t.Errorf("a broker on a partly restored store: %v", err)
		}
		return nil
	}, backup.Hooks{})
	check.NoError(t, err)
	return cfg.StorePathRootDir
}

func TestBackupRestoresIntoANewGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		old := startGroup(t, map[string]string{"fileReservedTime": "0"})
		client := old.master.client
		client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		large := strings.Repeat("x", 1<<20-1000)
		client.send("Expired", 0, "gone")
		client.ok(code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{
			ConsumerGroup: "G", Topic: "Expired", QueueID: header.Some[int32](0), CommitOffset: header.Some[int64](1),
		}, nil)
		for range 5 {
			client.send("Filler", 0, large)
		}
		old.master.until("the first segment expires", func() bool {
			return old.master.store.Clean(true) == nil && old.master.store.Log.Min() > 0
		})
		var want []string
		for i := range 20 {
			want = append(want, fmt.Sprint("message ", i))
			client.send("T", 0, want[i])
		}
		old.replica.until("the replica has all messages", func() bool {
			return len(old.replica.all("T", 0)) == len(want)
		})
		single := startBroker(t, map[string]string{"storePathRootDir": restoredStore(t, old.replica, func() {})})
		root := restoredStore(t, old.master, func() { client.send("T", 0, "after the confirm offset") })

		keys := map[string]string{
			"enableControllerMode": "true", "controllerAddr": startController(t), "haListenPort": "0",
		}
		firstKeys := maps.Clone(keys)
		firstKeys["storePathRootDir"] = root
		first := startBroker(t, firstKeys)
		first.until("the restored broker is master", func() bool { return first.journal.Accepting() != nil })
		second := startBroker(t, keys)
		first.until("the new replica is in sync", func() bool { return len(first.ha.Status().Role.SyncStateSet) == 2 })
		first.stop()
		second.until("the new replica is master", func() bool {
			return second.journal.Accepting() != nil && len(second.ha.Status().Role.SyncStateSet) == 1
		})

		for name, b := range map[string]*testBroker{"single broker": single, "new group": second} {
			if got := bodies(b.all("T", 0)); !slices.Equal(got, want) {
				t.Errorf("%s: messages %q, want %q", name, got, want)
			}
			var committed header.QueryConsumerOffsetResponse
			query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "G", Topic: "Expired"}
			err := b.client.ok(code.QueryConsumerOffset, query, nil).Decode(&committed)
			if err != nil || committed.Offset != 1 {
				t.Errorf("%s: committed offset %d, %v", name, committed.Offset, err)
			}
			if got := b.client.send("Expired", 0, "next").QueueOffset; got != 1 {
				t.Errorf("%s: the expired queue continues at %d, want 1", name, got)
			}
		}
	})
}

func TestBackupKeepsOpenTransactions(t *testing.T) {
	t.Parallel()
	old := startBroker(t, nil)
	commit := old.client.begin("open")
	restored := startBroker(t, map[string]string{"storePathRootDir": restoredStore(t, old, func() {})})
	restored.awaitTransactions(1, 0)
	restored.client.ok(code.EndTransaction, commit, nil)
	restored.wantCommitted("open")
}

func TestBackupKeepsTimersAndLeases(t *testing.T) {
	t.Parallel()
	old := startPopBroker(t, 1, "recallMessageEnable", "true")
	old.fill(0, "acked kept expires unread")
	leased := old.pop("acked kept expires", popAtMost(3))
	old.ack(leased[0])
	old.client.send("Timed", 0, "delivered", message.PropTimerDelayMs, "1")
	old.client.send("Timed", 0, "pending", message.PropTimerDelaySec, "600")
	recalled := old.client.send("Timed", 0, "recalled", message.PropTimerDelaySec, "600")
	old.client.ok(code.RecallMessage, recallRequest("Timed", recalled.RecallHandle), nil)
	old.until("the first timer is delivered", func() bool { return old.derived.timers.Pending()["Timed"] == 1 })

	b := startPopBroker(t, 1, "storePathRootDir", restoredStore(t, old.testBroker, func() {}))
	b.equal("format level", b.store.Level(), old.store.Level())
	b.equal("pending timers", b.derived.timers.Pending()["Timed"], 1)
	b.ack(append(b.pop("unread"), leased[1])...)
	b.skip(2 * popInvisible)
	b.pop("expires")
	b.until("no timer is pending", func() bool { return b.derived.timers.Pending()["Timed"] == 0 })
	b.until("the delivery is visible", func() bool { return len(b.all("Timed", 0)) > 1 })
	b.equal("timer messages", bodies(b.all("Timed", 0)), "[delivered pending]")
}

package broker

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestGroupRepairsDamagedLogs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		third := startBroker(t, map[string]string{"enableControllerMode": "true", "controllerAddr": g.controller,
			"haListenPort": "0", "minInSyncReplicas": "1"})
		want := []string{"first body", "second body", "third body"}
		for _, body := range want {
			g.master.client.send("T", 0, body)
		}
		third.until("a third copy", func() bool { return len(third.all("T", 0)) == len(want) })
		corrupt := func(b *testBroker, distance int) {
			path := b.store.Log.Segments()[0].Path
			data, readErr := os.ReadFile(path)
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err == nil {
				_, err = f.WriteAt([]byte("?"), int64(bytes.Index(data, []byte(want[2]))+distance))
			}
			if err := errors.Join(readErr, err, f.Close()); err != nil {
				t.Fatal(err)
			}
		}
		check := func(b *testBroker) {
			t.Helper()
			kept, _ := os.ReadDir(b.store.Dir("damaged"))
			if got := bodies(b.all("T", 0)); !slices.Equal(got, want) || len(kept) != 1 || b.store.Repairs() != 1 {
				t.Fatalf("messages %q, copies %v", got, kept)
			}
		}

		third.stop()
		corrupt(third, -84) // The magic number, so that the start cannot replay the record.
		third.start()
		third.until("the repair", func() bool { return third.store.Ill() == nil })
		check(third)

		corrupt(g.master, 0)
		g.master.store.Verify(t.Context(), 0)
		for deadline := time.Now().Add(time.Minute); g.master.store.Damaged() && time.Now().Before(deadline); {
			time.Sleep(20 * time.Millisecond)
		}
		check(g.master)
	})
}

func TestBrokerStartsAndServesReadsOnAFullDisk(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string]map[string]string{
		"standalone": {},
		"group":      {"enableControllerMode": "true", "haListenPort": "0", "minInSyncReplicas": "1"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				if name == "group" {
					keys["controllerAddr"] = startController(t)
				}
				keys["cleanResourceInterval"] = "100"
				b := startBroker(t, keys)
				send := func() code.Response {
					h := &header.SendMessageRequestV2{ProducerGroup: "P", Topic: "T", DefaultTopic: "TBW102",
						DefaultTopicQueueNums: 1}
					return code.Response(b.client.call(code.SendMessageV2, h, "body").Code)
				}
				b.until("a send", func() bool { return send() == code.Success })
				b.stop()
				disk := copyToMemory(t, b.store.Dir())
				disk.SetFree(0)
				b.disk = disk
				b.start()
				b.until("a pull by a new group", func() bool {
					_, got := b.client.pull("G", "T", 0, 0)
					return len(got) == 1
				})
				b.until("a refusal", func() bool { return send() == code.ServiceNotAvailable })
				disk.SetFree(1 << 30)
				b.until("a send with room", func() bool { return send() == code.Success })
			})
		})
	}
}

// copyToMemory returns a file system that holds a copy of dir at the same path.
func copyToMemory(t *testing.T, dir string) *vfs.Mem {
	disk := vfs.NewMem(clock.Real{})
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return errors.Join(err, disk.MkdirAll(path))
		}
		data, err := os.ReadFile(path)
		return errors.Join(err, disk.WriteFileAtomic(path, data))
	})
	if err != nil {
		t.Fatal(err)
	}
	return disk
}

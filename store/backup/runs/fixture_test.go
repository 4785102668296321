package runs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/state"
)

const (
	segmentSize = 64 << 10
	// perSegment is about the number of records of write in a segment.
	perSegment = 56
)

var errCut = errors.New("the connection is cut")

func storeConfig(root string) store.Config {
	return store.Config{
		Root: root, CommitLogDir: filepath.Join(root, "commitlog"), SegmentSize: segmentSize, QueueFile: 2000,
		IndexSlots: 10, IndexItems: 100, FlushInterval: time.Second, SyncTimeout: time.Minute,
		Retention: store.Retention{MaxUsed: 100, CleanForced: 100, WarningLevel: 100, Batch: 100},
	}
}

// broker serves the backups of a store.
type broker struct {
	t       *testing.T
	names   backup.Manifest
	store   *store.Store
	service *backup.Service
	sent    int
	// beforeRead may fail a read.
	beforeRead func() error
}

func (b *broker) write(text string, records int) {
	for range records {
		check.NoError(b.t, b.store.Propose(nil, state.SettingPut("key", text+strings.Repeat(".", 1000))))
	}
}

func (b *broker) call(_ context.Context, rc code.Request, body []byte) ([]byte, error) {
	var request backup.Request
	check.NoError(b.t, json.Unmarshal(body, &request))
	switch rc {
	case code.BeginBackup:
		id, err := b.service.Begin(b.names, request.Offered...)
		return []byte(id), err
	case code.ReadBackup:
		if b.beforeRead != nil {
			if err := b.beforeRead(); err != nil {
				return nil, err
			}
		}
		data, err := b.service.Read(request.ID, request.Position)
		b.sent += len(data)
		return data, err
	default:
		b.service.End(request.ID, request.Saved)
		return nil, nil
	}
}

// cutAfter makes the broker fail once it has served some reads.
func (b *broker) cutAfter(reads int) {
	b.beforeRead = func() error {
		if reads--; reads < 0 {
			return errCut
		}
		return nil
	}
}

// logOf returns all bytes of a store's log.
func logOf(t *testing.T, st *store.Store) (all []byte) {
	for at := st.Log.Min(); at < st.Log.End(); {
		var err error
		all, at, err = st.Log.AppendRecords(all, at, segmentSize)
		check.NoError(t, err)
	}
	return all
}

// cluster is some brokers and the set of their backups.
type cluster struct {
	*Set
	t       *testing.T
	bucket  *objstoretest.Mem
	time    *clock.Manual
	brokers map[string]*broker
	logs    map[string][]byte // By the id of a run and the name of a broker group, the log at that time.
}

func newCluster(t *testing.T, groups ...string) *cluster {
	c := &cluster{
		t: t, bucket: objstoretest.NewMem(), time: clock.NewManual(time.Unix(1_800_000_000, 0)),
		brokers: map[string]*broker{}, logs: map[string][]byte{},
	}
	c.bucket.Now = c.time.Now
	c.Set = check.Must(Create(t.Context(), c.bucket, newKey()))
	for _, name := range groups {
		c.start(name, check.MemoryDir(t)).write("first", 5*perSegment+20)
	}
	return c
}

func newKey() Key { return check.Must(ParseKey(check.Must(NewKeyFile()))) }

func (c *cluster) open(root string) *store.Store {
	st := check.Must(store.Open(storeConfig(root), vfs.Unsynced{}, c.time, zap.NewNop()))
	c.t.Cleanup(func() { check.NoError(c.t, st.Close()) })
	return st
}

func (c *cluster) start(name, root string) *broker {
	b := &broker{t: c.t, names: backup.Manifest{Cluster: "c", BrokerName: name}, store: c.open(root)}
	b.service = backup.NewService(b.store, vfs.Unsynced{}, c.time, zap.NewNop())
	c.brokers[name] = b
	return b
}

// begin copies all broker groups, and returns the job that is still open.
func (c *cluster) begin() (job *Job, failures error) {
	names := slices.Sorted(maps.Keys(c.brokers))
	job = check.Must(c.Begin(c.t.Context(), names, map[string]string{"auth.key": "hidden"}))
	for _, name := range names {
		b := c.brokers[name]
		b.sent = 0
		c.logs[job.run.ID+name] = logOf(c.t, b.store)
		failures = errors.Join(failures, job.Copy(c.t.Context(), name, b.call, nil))
	}
	return job, failures
}

// backUp writes a complete run.
func (c *cluster) backUp() *Run {
	c.t.Helper()
	job, err := c.begin()
	check.NoError(c.t, err)
	defer job.Close(c.t.Context())
	return check.Must(job.Finish(c.t.Context()))
}

// backUpAndPrune writes a complete run, and returns the error of pruning.
func (c *cluster) backUpAndPrune(keep int) error {
	c.t.Helper()
	job, err := c.begin()
	check.NoError(c.t, err)
	defer job.Close(c.t.Context())
	_, err = job.Prune(c.t.Context(), keep)
	return err
}

// restore returns a store with a broker group of a run.
func (c *cluster) restore(g *Group) (root string, _ error) {
	var file bytes.Buffer
	if err := c.Export(c.t.Context(), g, &file); err != nil {
		return "", err
	}
	root = check.MemoryDir(c.t)
	_, err := backup.Restore(&file, storeConfig(root), zap.NewNop(), nil, backup.Hooks{})
	return root, err
}

// wantRuns checks the number of runs, and that each restores the logs of its time.
func (c *cluster) wantRuns(n int) {
	c.t.Helper()
	ids := check.Must(c.IDs(c.t.Context()))
	check.Equal(c.t, "the number of runs", len(ids), n)
	for _, id := range ids {
		for _, g := range check.Must(c.Find(c.t.Context(), id)).Groups {
			root, err := c.restore(&g)
			check.NoError(c.t, err)
			got := logOf(c.t, c.open(root))
			check.Equal(c.t, fmt.Sprint("the log of ", g.BrokerName, " in ", id, " is the same"),
				bytes.Equal(got, c.logs[id+g.BrokerName]), true)
		}
	}
}

// unlisted returns the keys that belong to no run.
func (c *cluster) unlisted() []string {
	listed := []string{labelKey}
	for _, id := range check.Must(c.IDs(c.t.Context())) {
		listed = slices.Concat(listed, []string{runKey(id)}, check.Must(c.Find(c.t.Context(), id)).keys())
	}
	return slices.DeleteFunc(c.bucket.Keys(), func(key string) bool { return slices.Contains(listed, key) })
}

func (c *cluster) read(key string) []byte {
	size := check.Must(c.list(c.t.Context(), key))[key].Size
	return check.Must(objstoretest.Read(c.t.Context(), c.bucket, key, 0, int(size)))
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func wantAtMost(t *testing.T, what string, got, limit int) {
	t.Helper()
	if got > limit {
		t.Errorf("%s: %d, want at most %d", what, got, limit)
	}
}

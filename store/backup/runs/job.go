package runs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/store/backup"
)

// Job writes one run. Its broker groups can be copied concurrently.
type Job struct {
	set     *Set
	token   string
	sign    *sign
	states  atomic.Int64 // It numbers the objects with snapshots.
	written atomic.Int64 // The bytes of all objects.

	mu  sync.Mutex // It is held while the run is written.
	run Run
}

// Begin begins a run of some broker groups. files becomes Run.Files. The caller must end the job
// with Close.
func (s *Set) Begin(ctx context.Context, groups []string, files map[string]string) (*Job, error) {
	j := &Job{set: s, token: strings.ToLower(rand.Text()[:tokenLength])}
	ids, err := s.IDs(ctx)
	if err != nil {
		return nil, err
	}
	j.run = Run{ID: nextID(time.Now(), cmp.Or(ids...)), Lacks: slices.Sorted(slices.Values(groups)), Files: files}
	j.sign, err = s.announce(ctx, j.token, copying)
	return j, err
}

// Close lets others prune the set.
func (j *Job) Close(ctx context.Context) { j.sign.remove(ctx) }

// Written returns the number of bytes that the job has stored.
func (j *Job) Written() int64 { return j.written.Load() }

// Copy adds a broker group to the run. It can be repeated after a failure, and reuses what it has
// stored by then.
func (j *Job) Copy(ctx context.Context, group string, call backup.Call, progress backup.Progress) error {
	objects, err := j.reusable(ctx, group)
	if err != nil {
		return err
	}
	out := &sink{ctx: ctx, job: j, name: group, keys: map[backup.Piece]string{}}
	var offered []backup.Piece
	for _, o := range objects {
		if out.keys[o.Piece] == "" {
			out.keys[o.Piece] = o.key
			offered = append(offered, o.Piece)
		}
	}
	return backup.FetchNew(ctx, call, offered, out, progress)
}

// reusable returns the objects of a broker group's log that nobody will prune (R4). Of those that
// begin at one offset, the longest comes first.
func (j *Job) reusable(ctx context.Context, group string) (objects []logObject, _ error) {
	if err := j.sign.renew(ctx); err != nil {
		return nil, err
	}
	others, _, err := j.sign.others(ctx)
	if err != nil {
		return nil, err
	}
	isPruned := slices.ContainsFunc(others, func(key string) bool { return strings.HasSuffix(key, pruning) })
	kept := map[string]bool{}
	if isPruned {
		newest, err := j.set.Find(ctx, "")
		if err != nil {
			return nil, err
		}
		for _, key := range newest.keys() {
			kept[key] = true
		}
	}
	listed, err := j.set.list(ctx, folderOf(logPrefix, group))
	for key, stored := range listed {
		o, ok := parseLogKey(key)
		stays := !isPruned || kept[key] || o.token == j.token
		if ok && stays && stored.Size == sizeOf(key) {
			objects = append(objects, o)
		}
	}
	slices.SortFunc(objects, func(a, b logObject) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To), strings.Compare(a.key, b.key))
	})
	return objects[max(len(objects)-backup.MaxOffered, 0):], err
}

// put stores an object with data.
func (j *Job) put(ctx context.Context, key string, data []byte) error {
	if err := j.sign.renew(ctx); err != nil {
		return err
	}
	if err := j.set.put(ctx, key, data); err != nil {
		return err
	}
	j.written.Add(int64(len(data)))
	return nil
}

// add writes the run with a further broker group. So a broker reports only a backup that can be
// restored.
func (j *Job) add(ctx context.Context, g Group) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	next := j.run
	next.Groups = append(slices.Clone(next.Groups), g)
	slices.SortFunc(next.Groups, func(a, b Group) int { return strings.Compare(a.BrokerName, b.BrokerName) })
	// The name servers do not list a broker group that is down, but the other groups do.
	expected := slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.Lacks, g.Members))))
	next.Lacks = slices.DeleteFunc(expected, func(name string) bool { return next.Group(name) != nil })
	if err := j.set.writeRun(ctx, &next); err != nil {
		return err
	}
	j.run = next
	return nil
}

// Finish returns the run, after all calls of Copy. It removes the run if one of its objects has
// disappeared meanwhile.
func (j *Job) Finish(ctx context.Context) (*Run, error) {
	listed, err := j.set.list(ctx, logPrefix, statePrefix)
	if err != nil {
		return nil, err
	}
	for _, key := range j.run.keys() {
		if listed[key].Size != sizeOf(key) {
			return nil, errors.Join(fmt.Errorf("%s/%s was removed during the backup; repeat it", j.set, key),
				j.set.objects.Delete(ctx, runKey(j.run.ID)))
		}
	}
	return &j.run, nil
}

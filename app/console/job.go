package console

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/panics"
)

// maxJobs bounds the running and the remembered jobs together.
const maxJobs = 64

// job is a resend of dead letters. It continues when the browser leaves.
type job struct {
	id, user, group string
	total           int64
	sent            atomic.Int64
	cancel          context.CancelFunc
	done            chan struct{}
	err             error // Valid once done is closed.
}

func (j *job) finished() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

func (j *job) state() cell {
	switch {
	case !j.finished():
		return badge(neutral, "Running")
	case j.err != nil:
		return badge(bad, "Stopped")
	}
	return badge(good, "Finished")
}

type jobTable struct {
	mu     sync.Mutex
	jobs   []*job // Oldest first.
	closed bool
}

// start returns nil if the group has a running job or there is no room.
func (t *jobTable) start(user string, client *adminclient.Client, resend adminclient.Resend) *job {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.jobs, (*job).finished); i >= 0 && len(t.jobs) == maxJobs {
		t.jobs = slices.Delete(t.jobs, i, i+1)
	}
	busy := slices.ContainsFunc(t.jobs, func(j *job) bool { return j.group == resend.Group && !j.finished() })
	if busy || t.closed || len(t.jobs) == maxJobs {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	j := &job{
		id: rand.Text(), user: user, group: resend.Group, total: adminclient.CountMessages(resend.Spans),
		cancel: cancel, done: make(chan struct{}),
	}
	t.jobs = append(t.jobs, j)
	go func() {
		defer close(j.done)
		defer cancel()
		run := func() { j.err = client.ResendDeadLetters(ctx, resend, func() { j.sent.Add(1) }) }
		if err := panics.Contain(nil, run); err != nil {
			j.err = err
		}
	}()
	return j
}

func (t *jobTable) ofUser(user string) []*job {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(t.jobs), func(j *job) bool { return j.user != user })
}

// close stops all jobs and waits for them.
func (t *jobTable) close() {
	t.mu.Lock()
	jobs := t.jobs
	t.jobs = nil
	t.closed = true
	t.mu.Unlock()
	for _, j := range jobs {
		j.cancel()
		<-j.done
	}
}

func (r *request) job() (*job, error) {
	for _, j := range r.server.jobs.ofUser(r.User) {
		if j.id == r.text("id") {
			return j, nil
		}
	}
	return nil, r.errorf("The console has no record of this resend.")
}

func showJob(r *request) error {
	j, err := r.job()
	if err != nil {
		return err
	}
	r.Title = r.T("Resend") + " · " + j.group
	if j.finished() {
		err = j.err
	} else {
		r.RefreshSeconds = 1
		r.Actions = []cell{button("Stop", href("/job/stop", "id", j.id))}
	}
	state := j.state()
	sent := j.sent.Load()
	r.add(block{Progress: &progress{sent, j.total}, Facts: []fact{
		{"State", state}, {"Sent", fmt.Sprint(sent, " / ", j.total)}, {"Consumer group", groupLink(j.group)},
		{"Dead letters", action("Details", href("/dead/group", "group", j.group))},
	}})
	return err
}

func stopJob(r *request) error {
	j, err := r.job()
	if err == nil {
		j.cancel()
	}
	return r.redirect(err, href("/job", "id", r.text("id")))
}

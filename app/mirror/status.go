package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/remoting/body"
)

// removedQueueProbes is the number of ids in which status looks for messages, past the last queue
// that it knows. No request lists the queues that a topic once had, and Apache's broker keeps
// an object for each id that it is asked about, so looking further needs -former-queues.
const removedQueueProbes = 16

// queueStatus is a row of castor mirror status.
type queueStatus struct {
	queue                remoteQueue
	destination, problem string
	next, end, waitingMs int64
	running              bool
	unknown              bool // The row stands for a broker group that is absent or could not be read.
	lost                 loss
	handled              handled // Only the sum over a broker group has a meaning.
	removed              int64   // Messages without a copy in a queue that the topic no longer has.
}

// report is the result of one round of castor mirror status.
type report struct {
	rows      []queueStatus
	left      backlog
	counted   bool // left is complete.
	lines     []string
	lag, lost int64
	failure   error // Anything but a loss, which waiting does not mend.
}

// printStatus reads everything from the clusters, so it needs no running mirror.
func (m *mirror) printStatus(ctx context.Context, out io.Writer) error {
	for deadline := time.Now().Add(m.wait); ; {
		began := time.Now()
		r := m.inspect(ctx)
		pause := min(max(m.tick/2, time.Since(began)), max(0, time.Until(deadline)))
		if r.failure == nil || !time.Now().Before(deadline) || !clock.Pause(ctx, pause) {
			if r.lost > m.acceptedLoss {
				r.failure = errors.Join(r.failure,
					fmt.Errorf("%d messages were not copied; -accept-loss %[1]d accepts that", r.lost))
			}
			if m.json {
				return errors.Join(r.failure, cli.PrintJSON(out, r.object()))
			}
			return errors.Join(r.failure, printTable(out, r.lines))
		}
		for _, c := range []*cluster{m.source, m.target} {
			_ = c.identify(ctx, false) // It follows a failover. The next round reports any failure.
		}
	}
}

// inspect counts the unfinished messages before the lag, into which they turn. They fail the
// status only with -wait.
func (m *mirror) inspect(ctx context.Context) report {
	left, err := m.unfinishedOfGroups(ctx)
	rows, statusErr := m.status(ctx)
	r := summarize(rows)
	r.rows = rows
	r.left = left
	r.counted = err == nil
	r.lines = slices.Concat(handledLines(rows), r.lines, notCarriedLines(left, err))
	if m.wait == 0 {
		r.failure = cmp.Or(statusErr, r.failure)
		return r
	}
	r.failure = cmp.Or(statusErr, err, r.failure)
	if r.failure == nil && r.lag > 0 {
		r.failure = fmt.Errorf("the lag is still %d after %s: the mirror has yet to handle that many source messages",
			r.lag, m.wait)
	}
	r.failure = errors.Join(r.failure, left.refusal(m.ignored))
	return r
}

// notCarriedLines lists the unfinished messages, or says why they could not be counted.
func notCarriedLines(left backlog, err error) []string {
	const title = "Not carried to the target:"
	if err != nil {
		return []string{"", fmt.Sprintf("%s unknown: %q", title, err)}
	}
	if len(left) == 0 {
		return nil
	}
	return slices.Insert(left.lines(), 1, title)
}

// handledLines lists what has become of the messages of each topic. The rows are sorted by topic.
func handledLines(rows []queueStatus) []string {
	lines := []string{"TOPIC\tCOPIED\tFILTERED"}
	var sum handled
	bound := ""
	for i, r := range rows {
		sum.add(r.handled)
		if r.unknown {
			bound = "at least "
		}
		if i+1 < len(rows) && rows[i+1].queue.topic == r.queue.topic {
			continue
		}
		line := printable.Sprintf("%s\t%s%d\t%[2]s%[4]d", r.queue.topic, bound, sum.Copies, sum.Filtered)
		if sum.Copies == 0 && sum.Filtered > 0 && bound == "" {
			line += " (no message has passed the filter)"
		}
		lines = append(lines, line)
		sum = handled{}
		bound = ""
	}
	return append(lines, "")
}

func summarize(rows []queueStatus) report {
	all := report{lines: []string{"TOPIC\tSOURCE\tTARGET\tEND\tPOSITION\tLAG\tAGE\tSTATE"}}
	var losses []string
	total := "Total lag: "
	for _, r := range rows {
		if r.unknown {
			all.lines = append(all.lines,
				printable.Sprintf("%s\t%s\t-\t-\t-\t-\t-\tunknown", r.queue.topic, r.queue.broker))
			total = "Total lag: unknown, at least "
			continue
		}
		state := "stopped"
		if r.problem != "" {
			state = fmt.Sprintf("stalled: %q", r.problem)
			all.failure = errors.New("the copying of a queue is stalled, so the target falls behind; " +
				"the queue's row gives the cause")
		} else if r.running {
			state = "running"
		}
		all.lag += r.end - r.next
		all.lines = append(all.lines, printable.Sprintf("%s\t%s/%d\t%s\t%d\t%d\t%d\t%s\t%s",
			r.queue.topic, r.queue.broker,
			r.queue.id, r.destination, r.end, r.next, r.end-r.next, age(r.waitingMs), state))
		if lost := r.lost.total() + r.removed; lost > 0 {
			all.lost += lost
			losses = append(losses, printable.Sprintf("%s\t%s/%d\t%d\t%d\t%d",
				r.queue.topic, r.queue.broker, r.queue.id, r.lost.Expired, r.lost.Skipped, r.removed))
		}
	}
	all.lines = append(all.lines, fmt.Sprint(total, all.lag))
	if all.lost > 0 {
		all.lines = slices.Concat(all.lines, []string{"", "TOPIC\tSOURCE\tEXPIRED\tSKIPPED\tREMOVED"}, losses,
			[]string{fmt.Sprint("Total lost: ", all.lost)})
	}
	return all
}

func (m *mirror) status(ctx context.Context) (rows []queueStatus, failures error) {
	for _, topic := range m.topicNames() {
		counts, err := m.source.routeShape(ctx, topic)
		if err != nil {
			rows = append(rows, queueStatus{queue: m.source.queue(topic, "-", 0), unknown: true})
		}
		for _, broker := range slices.Sorted(maps.Keys(counts)) {
			part, shardErr := m.shardStatus(ctx, topic, broker, counts[broker])
			if shardErr != nil {
				part = append(part, queueStatus{queue: m.source.queue(topic, broker, 0), unknown: true})
			}
			rows = append(rows, part...)
			err = errors.Join(err, shardErr)
		}
		expected, loadErr := m.expectedGroups(ctx, topic, counts)
		absent, absentErr := expected.absentFrom(topic, counts)
		for _, broker := range absent {
			rows = append(rows, queueStatus{queue: m.source.queue(topic, broker, 0), unknown: true})
		}
		failures = errors.Join(failures, cmp.Or(err, loadErr), absentErr)
	}
	return rows, failures
}

func (m *mirror) shardStatus(ctx context.Context, topic, broker string, count int32) ([]queueStatus, error) {
	sources, err := m.source.extents(ctx, broker, topic, count)
	if err != nil {
		return nil, err
	}
	// A loss is stored before the offset passes it, so the offsets are read before the state.
	committed := make([]int64, len(sources))
	if err := m.inParallel(len(committed), func(id int) (err error) {
		committed[id], err = m.source.queue(topic, broker, int32(id)).committed(ctx, progressGroup(m.target.id, topic))
		return err
	}); err != nil {
		return nil, err
	}
	state, err := m.source.loadState(ctx, broker, topic, m.target)
	if err != nil {
		return nil, err
	}
	running, err := m.source.isConnected(ctx, broker, state.Owner)
	if err != nil {
		return nil, err
	}
	rows := make([]queueStatus, max(len(sources), len(state.Queues)))
	err = m.inParallel(len(rows), func(id int) error {
		r := &rows[id]
		*r = queueStatus{
			queue: m.source.queue(topic, broker, int32(id)), destination: "-", problem: state.Problem, running: running,
		}
		extent, exists := sources[int32(id)]
		if id >= len(state.Queues) {
			if len(state.Queues) == 0 { // The mirror will begin with the oldest message.
				r.next = extent.MinOffset
			}
			return r.measure(ctx, extent)
		}
		q := state.Queues[id]
		p := pair{q.checkpoint, r.queue.queueID, r.queue, m.target.queue(topic, q.Broker, q.Queue), handled{}, nil}
		r.destination = fmt.Sprintf("%s/%d", q.Broker, q.Queue)
		if !exists {
			return r.measureRemoved(ctx, p)
		}
		cut, err := p.align(ctx)
		r.next = p.Next
		r.lost = p.loss
		r.handled = p.handled
		r.problem = cmp.Or(q.Problem, r.problem)
		if err != nil { // Copies may have been made that p does not include.
			r.next = max(r.next, extent.MinOffset)
		} else if !cut.source && !cut.target && running { // The target does not show filtered messages.
			r.next = max(r.next, committed[id])
			r.handled.Filtered += r.next - p.Next
		}
		return cmp.Or(err, r.measure(ctx, extent))
	})
	if err == nil {
		rows, err = m.appendUnseen(ctx, rows, topic, broker)
	}
	rows = slices.DeleteFunc(rows, func(r queueStatus) bool {
		return int(r.queue.id) >= len(sources) && r.lost.total()+r.removed == 0
	})
	if len(rows) > 0 {
		rows[0].handled.add(state.handled)
	}
	return rows, err
}

// appendUnseen adds rows for further queue ids, which the topic may have had while no mirror ran.
func (m *mirror) appendUnseen(ctx context.Context, rows []queueStatus, topic, broker string) ([]queueStatus, error) {
	for {
		probes := make([]queueStatus, removedQueueProbes)
		err := m.inParallel(len(probes), func(i int) error {
			q := m.source.queue(topic, broker, int32(len(rows)+i))
			extent, err := q.extent(ctx)
			end := extent.MaxOffset
			stored := max(0, extent.MaxOffset-extent.MinOffset)
			probes[i] = queueStatus{queue: q, destination: "-", next: end, end: end, removed: stored}
			return err
		})
		used := slices.ContainsFunc(probes, func(r queueStatus) bool { return r.end > 0 })
		pastLastQueue := !used && uint(len(rows)+len(probes)) >= m.formerQueues
		if err != nil || pastLastQueue {
			return rows, err
		}
		rows = append(rows, probes...)
	}
}

// measure compares the position with the source queue.
func (r *queueStatus) measure(ctx context.Context, extent body.TopicOffset) error {
	r.lost.Expired += max(0, extent.MinOffset-r.next)
	r.next = min(max(r.next, extent.MinOffset), extent.MaxOffset)
	r.end = extent.MaxOffset
	_, err := scan(ctx, r.queue, r.next, min(r.next+1, r.end), func(waiting *record) (bool, error) {
		r.waitingMs = waiting.storedMs
		return false, nil
	})
	return err
}

// measureRemoved is measure for a queue that cannot be read any more, because its topic has shrunk.
func (r *queueStatus) measureRemoved(ctx context.Context, p pair) error {
	extent, err := r.queue.extent(ctx)
	if err == nil && p.Next < extent.MaxOffset {
		err = p.followCopies(ctx, extent.MinOffset)
	}
	r.next = extent.MaxOffset
	r.end = extent.MaxOffset
	r.lost = p.loss
	r.removed = max(0, extent.MaxOffset-p.Next)
	r.handled = p.handled
	return err
}

// inParallel calls f for every index below count, and returns the first error.
func (m *mirror) inParallel(count int, f func(index int) error) error {
	var group errgroup.Group
	group.SetLimit(m.parallel)
	for i := range count {
		group.Go(func() error { return f(i) })
	}
	return group.Wait()
}

func printTable(out io.Writer, lines []string) error {
	var table printable.Table
	for _, line := range lines {
		table.Add(strings.Split(line, "\t")...)
	}
	_, err := io.WriteString(out, table.String())
	return err
}

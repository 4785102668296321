// Package offset tracks the progress of consumer groups.
//
// An offset that is too low repeats messages, and one that is too high loses them without an error.
// So an offset must survive a failover, and whatever moves it past a message that no consumer has
// received must leave a report.
//
// Package position decides what a pull, a commit, a reset or an accident does to a group's position in one
// queue. This package drives it (step.go).
//
// # Commits
//
// Committed offsets and pending resets are rows of the replicated state. Clients commit every queue
// every few seconds, so the master collects commits for some milliseconds, and writes them as one record.
// A commit that changes nothing needs no record (commit.go). While its master is away, a slave
// keeps commits in memory only, because clients commit again when the master returns (slave.go).
//
// # Invariants
//
//   - A query waits for the unconfirmed commits of its queue, so a client reads back even a one-way
//     commit (query.go).
//   - A reset is pending until a consumer has followed it. Commits are ignored meanwhile, because
//     they would overwrite it (follow.go). Pulls get no message until its end is confirmed.
//   - A message that a reset leaves out is a dead letter, and so needs no report (leftout.go).
//   - The record that tells package account of skipped messages precedes the offset in the log. A
//     master that has the offset therefore has the report too (passing.go).
//   - A group that has an offset in one queue of a topic is owed the later messages of all its
//     queues, also of those that are added later (start.go).
//   - The account counts all queues of a topic from a group's first subscription on (start.go).
//   - A group that a topic's keep.for names is owed all of it before it has ever run (start.go).
//   - An offset of a deleted topic does not apply to a new topic of that name, nor does that of a
//     lost message apply to a new one (former.go), whether or not its group is known (mark.go).
//
// # Readings
//
// A commit alone does not show whether the messages below it were received. So each replica keeps a
// reading in memory for each group and queue: the range that it has served (pulls.go). A message outside
// that range counts as missed if it expires, and as skipped if a commit passes it. The master saves
// the readings of groups that commit late, so that its successor reports no false loss (saved.go).
// Followers report theirs to the master (served.go).
//
// After a loss, a pull that jumps past messages which this master has not served may stem from a
// host that is only cut off. The check of a queue lasts until the lost hosts are in sync or
// replaced, and the group has then pulled without such a jump. A reset counts at once. The commit
// of another tool counts if the group has been stopped, and the master has run, for two minutes.
//
// # Where a group starts
//
// A group without an offset in a queue starts at the first message if it is owed the whole queue,
// or if that message is recent (see firstOffset). Otherwise the broker usually answers that it has
// no offset, and the client chooses. With CONSUME_FROM_TIMESTAMP the client always chooses in a
// queue that is older than the group. The messages before its choice show as skipped, not missed.
//
// The positions of broadcasting consumers are in broadcast.go, the undoing of a reset in undo.go,
// and the lag in progress.go. Service.RunMaster and Service.ReportServed are the goroutines.
//
// Java: ConsumerOffsetManager and BroadcastOffsetManager.
package offset

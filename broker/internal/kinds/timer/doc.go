// Package timer delivers messages at the time that their producers chose, and recalls them.
//
// A timer message waits in the log, in the topic rmq_sys_wheel_timer. Exactly one later record
// settles it: the delivered copy, a cancellation, or a rolled copy that takes its place so that the
// old segment can expire. That record names the one it settles. Every replica therefore derives the
// same pending set from any prefix of the log, and a new master neither repeats nor skips a timer.
//
// # Invariants
//
//   - A timer is settled once. The scheduler claims it from the append of the settling record until
//     that record is applied. A delivery, a roll and a recall all respect the claim.
//   - A timer is never delivered early by the clock that applies to it.
//   - A pending timer pins its segment, so retention cannot delete it.
//   - A recall succeeds only once the log is confirmed, which proves that no other master has
//     delivered the message.
//   - A timer that is damaged or fails holds up no other. Timers are also delivered while the disk
//     is too full for sends.
//
// # Time
//
// A delivery time follows every step of the broker group's time. A delay keeps its length instead:
// the master notes each step, and keeps the earlier clock running for the delays sent before it. No
// process shares its monotonic clock with another, so after a restart or a failover the group's
// time judges both.
//
// # Recalls
//
// The index is sorted by due time, and holds only hashes of topics and ids. So a recall scans all
// timers of its millisecond, and is slower if there are many. A cancelled timer leaves the index,
// so a repeated recall looks like one that matches nothing. For a future time, both succeed.
//
// # Files
//
//	record.go      the records
//	state.go       the projection, which keeps the pending set in package index
//	eras.go        tracks steps of the wall clock
//	scheduler.go   the master's decisions, free of clocks, locks and goroutines
//	service.go     drives the scheduler during a term
//	schedule.go    admits a timer message
//	recall.go      recalls one
//	retried.go     finds the copies that a client's retries have left of it
//	roll.go        rolls the timers of a segment that has to go
//	handover.go    gives timers to another group
//	java.go        takes timers over from a Java broker and hands them back
//
// Java: TimerMessageStore, RecallMessageProcessor.
package timer

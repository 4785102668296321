// Package timer delivers messages at the time that their producers chose, and recalls them.
//
// A timer message waits in the log, in the topic rmq_sys_wheel_timer. Exactly one later record
// settles it: the delivered copy, a cancellation, or a rolled copy that takes its place so that the
// old segment can expire. That record names the one it settles. Every replica therefore derives the
// same pending set from any prefix of the log, and a new master neither repeats nor skips a timer.
//
//	record.go      the records
//	state.go       the projection, which keeps the pending set in package index
//	eras.go        tracks steps of the wall clock
//	scheduler.go   the master's decisions, free of clocks, locks and goroutines
//	service.go     drives the scheduler during a term
//	schedule.go    admits a timer message
//	recall.go      recalls one
//	roll.go        rolls the timers of a segment that has to go
//	handover.go    gives timers to another group
//	java.go        takes timers over from a Java broker and hands them back
//
// Java: TimerMessageStore, RecallMessageProcessor.
package timer

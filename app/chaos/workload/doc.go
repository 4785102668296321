// Package workload uses a broker group as applications do, and judges what they have seen. The cluster
// simulation and the chaos, soak, crash and upgrade runs share it, and differ only in their faults.
//
// A check of the brokers' logs cannot show that a message arrives: a consumer also depends on queues,
// offsets, timers and leases, and Java's consumer passes over what it cannot read. So the clients here
// behave as Java's do, and they only record. Every request and every delivery goes into a History.
//
// History.Check is a pure function of that record. It knows no faults and makes no allowance for them.
// It presents each breach of a Promise to the run's Excuse, which knows what the run has done to the
// cluster, and may answer with an Exemption. An exemption is a sentence of docs/develop/guarantees.md,
// so a run cannot allow anything that users have not been told.
//
//	flow.go      the kinds of message, and the consumer groups of each
//	setting.go   offsets, locks, topics and other values that must stay as they were set
//	kept.go      a topic with keep.unread, and the slips of an operator that it must survive
//	workload.go  starts, sweeps and finishes a run
//	produce.go, pull.go, pop.go   the clients
//	keys.go, members.go   the clients that order by key, and those of a broadcast
//	history.go, promise.go, check.go   the record and its checker
//
// Each producer, each consumer of a queue and each setting has a goroutine, which Close ends. The
// package takes its time from package time, which is virtual in a testing/synctest bubble.
package workload

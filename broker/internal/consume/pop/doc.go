// Package pop leases messages to consumers and redelivers those that are not acknowledged.
//
// Every replica derives a lease.Table from the log (state.go). The master reads that table and
// proposes operations on it in batches (batch.go), and answers a request when its batch is
// confirmed. A new master therefore has nothing to rebuild.
//
// A pop goes through the cycle of package delivery (request.go). It is checked (admit.go) and takes
// messages (take.go) or waits for some (polls.go). Expired messages are copied to the group's retry
// topic (revive.go), and the state of messages that retention has deleted is given up (sweep.go).
//
// # Invisible times
//
// Invisible times run in the lease time of package lease, which pauses for the first 10 s without a
// master. A broker that restarted during the outage measures the outage by the wall clock. The
// messages of a pop whose answer is lost return after their invisible time.
//
// # Offsets
//
// A new consumer group starts at the first message if it asks for that or the message is recent,
// and otherwise at the last (request.firstOffset has the exceptions). Its consumer offset is the
// first message not handed out, or in ordered mode not acknowledged, and follows within 50 ms. It
// is usually logged together with the take or the ack that moves it.
//
// # Ordered and broadcasting groups
//
// An ordered pop takes from one random queue, so that a failing message holds up no other queue. A
// pop that repeats an attempt id gets the same messages. After a redelivery, an older receipt
// handle counts only for the first unacknowledged message. The acknowledged messages that a redelivery
// repeats never reach the number of attempts that makes a dead letter (take_again.go).
//
// The ordered pops of a group with order.by=key take from the lines of their keys (take_lines.go).
// Those lines are part of the table, so a failover keeps each key's order. The members of a
// broadcasting group have positions instead of leases (members.go, take_broadcast.go). Logging each
// of their acks would multiply the writes by their number, so a new master may repeat messages.
//
// A proxy names its live clients from time to time (keep.go). That makes a client a member of a
// broadcast before its first pop, and renews its ordered or broadcast messages, whichever proxy has
// delivered them.
//
// # Locking
//
// One mutex, State.mu, guards the table and all of the master's memory. The store's dispatcher
// takes it too, so it is never held over a read, an append or a completion, nor while an ack's
// topic and queue are looked up. Dispatch needs it only for the messages that a pop waits for.
//
// Java: PopMessageProcessor, AckMessageProcessor, ChangeInvisibleTimeProcessor, PopReviveService,
// PopLongPollingService, ConsumerOrderInfoManager.
package pop

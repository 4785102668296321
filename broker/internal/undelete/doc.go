// Package undelete lets an operator undo the deletion of a topic or a consumer group, the emptying of a
// topic, and the end of a subscription (unsubscribe.go).
// Package expiry has the overview of when a message may be deleted.
//
// A deleted topic or consumer group is gone for clients at once, on every replica. But its messages
// stay in the log until their segments are deleted. So before a deletion, the master logs an entry
// with all that the log cannot tell afterwards: the configurations, the offsets of the consumer
// groups, and the bounds of the queues. To undo the deletion, it has the store find the messages in
// the log and put them into queues again, and then it logs the rest.
//
// # Invariants
//
//   - An entry precedes its deletion in the log. If it cannot be appended, nothing is deleted.
//   - An entry pins no segment, but kept messages have their grace. The entry goes when the log has expired
//     up to its deletion and that grace has ended, or when the entries exceed defaultLimit.
//   - A restoration is refused if an operator has used the name again. A topic that a client has
//     created is deleted and kept like any other. No offset is put into a later topic of the same name.
//   - A restored topic's configuration is logged last, so clients never see half a topic.
//     Only its leases and pending messages follow, and the next master brings back the rest of the latter.
//
// # Files
//
//	entry.go    the stored form of an entry
//	keep.go     writing entries
//	sweep.go    removing them
//	list.go     describing them
//	restore.go  undoing a deletion
//	leases.go   the POP leases of an entry
//	orphans.go  bringing back the messages that were pending
//	merge.go    appending the messages that were sent to the name meanwhile
//	service.go  the master's loop, which runs one restoration at a time
package undelete

// Package retire empties a group of brokers that is about to leave its cluster.
//
// The group's plan is a record in its log, so a retirement goes on through failovers and without the
// command that began it. The master counts what the group still owes to consumers, and hands its
// timers, delayed messages and dead letters to other groups, the heirs. That takes two steps, each of
// which is decided by a single record:
//
//  1. The message is copied to the outbox of one heir. For a timer or a delayed message that copy is
//     the delivery, so its service never repeats it. The position in the outbox numbers the message.
//  2. The heir stores the message with that number, unless it has stored the number before.
//
// The next batch enters an outbox when the heir has confirmed the one before.
//
//	record.go   the records
//	state.go    the projection: the plan, the outboxes, and the numbers that an heir has stored
//	service.go  changes of the plan, and the master's loop
//	fill.go     step 1
//	ship.go     step 2 on the retiring group
//	take.go     step 2 on the heir, and the same for the outboxes of package static
//	debts.go    the count
//	leave.go    the end of a broker
//	namesake.go what a retired group leaves to the next one of its name
//	java.go     the export of the store
package retire

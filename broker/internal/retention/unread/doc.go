// Package unread keeps the messages of topics with keep.unread while a consumer group is owed them.
//
// It only lists them. Package waiting pins their segments and copies them when those are due, so consumers
// that keep up cost no copy. The list follows from the replicated state alone, and every replica has it.
//
// An acknowledged message cannot be refused later, so a send is charged to a share of the disk. Messages can
// also become owed without a send: by a reset, by a new consumer group, or when the attribute is set. If those
// do not fit, the master logs the offset from which each of their queues is kept (state.KeepFromPut).
//
// Invariant: that offset never passes a message that was charged. A disk that shrinks thus refuses sends,
// and deletes no kept message. The exceptions are the messages that nothing can refuse: retries and dead letters
// beyond the ceiling, and those that only a grace keeps, beyond its room.
//
//	owed.go    which messages are owed
//	kept.go    which are kept, also for a grace
//	commands.go  what is logged before an operator's command
//	share.go   the rules of the share (pure)
//	master.go  the accounts, and the admission of sends
//	measure.go what is charged
//	origin.go  to which topics retries and dead letters are charged
//	threat.go  the unread messages that a change deletes
//	java.go    the export to Apache RocketMQ
package unread

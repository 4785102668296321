// Package txn implements transactional messages.
//
// Every step of a transaction is a single record, so a crash cannot split one. In particular, the
// committed message is itself the proof of the commit. Table derives the unfinished transactions
// from the confirmed log on every replica. The master also claims a transaction when it appends a
// decision, which excludes a second decision until the first is confirmed or the term ends.
//
//	record.go   the records, which docs/internals/format/transactions.md describes
//	table.go    the state, without I/O
//	recent.go   the last commits, by which a delayed attempt is recognized
//	policy.go   the action to take on an undecided transaction, without I/O
//	codec.go    checkpoints and snapshots
//	service.go  commit, rollback and resume
//	check.go    check-backs and discards
//	relocate.go copies of half messages whose segment has to go
//	java.go     take-over from a Java broker, and export
//
// Lock order: Service.moving, Service.deciding, the store's locks, Table.mu.
//
// Java: EndTransactionProcessor, TransactionalMessageServiceImpl.
package txn

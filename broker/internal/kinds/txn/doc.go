// Package txn implements transactional messages.
//
// A producer stores a half message, runs its local transaction, and then commits or rolls back. If
// no decision arrives, the broker asks a producer of the group, which is called a check. Decisions
// can be repeated, contradict each other, and cross a crash or a failover. A send that was retried
// leaves several half messages. A committed message must still enter its topic exactly once.
//
// # Invariants
//
//   - Every step of a transaction is a single record, so a crash cannot split one. The committed
//     message is itself the proof of the commit.
//   - Table derives the unfinished transactions from the confirmed log, on every replica. A new
//     master has nothing to rebuild.
//   - The master claims a transaction when it appends a decision. The claim excludes a second
//     decision until the first is applied or the term ends.
//   - One commit sets the other attempts of its send aside. They match by their fingerprint. So is
//     an attempt that arrives later, with a warning, unless recentCommits commits have followed.
//   - A producer's own commit delivers its half message, even if that was set aside.
//   - An open transaction pins its half message in the log. A discarded one does not: it can be
//     resumed or committed until its copy expires or its topic is deleted.
//
// # Time
//
// A check that comes too early can lose the message, because the producer does not find its local
// transaction yet. So every replica measures ages on its monotonic clock, and neither a clock step
// nor a failover changes them. After a restart, transactionTimeOut begins again, and only the
// immunity is judged by the wall clock. A producer sets that with CHECK_IMMUNITY_TIME_IN_SECONDS to
// postpone the first check. Once it has passed, only the answer to a check ends the transaction.
//
// Producers are known from heartbeats, so checks can take 30 s longer after a failover. A master
// without a producer of the group asks the other replicas to send the check.
//
// # Files
//
//	record.go   the records, which docs/internals/format/transactions.md describes
//	table.go    the state, without I/O
//	recent.go   the last commits, by which a delayed attempt is recognized
//	aside.go    the attempts that only their producer can still commit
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

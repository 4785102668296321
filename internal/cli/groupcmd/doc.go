// Package groupcmd implements `castor group`, which adds, retires and rebalances broker groups.
//
// The commands keep no state of their own. Each run plans from what the brokers and name servers
// store, and every step can be repeated, so a run that follows an interruption does the rest.
//
// # Holding sends
//
// Producers choose the queue of a sharding key from the list of writable queues. Adding or retiring
// a broker group changes that list, so a key's new messages could be consumed before its old ones.
// whileHeld in hold.go therefore changes the routes only under a hold. The name servers show no
// writable queue of a held topic, so a producer sees the old list, none, or the new list.
//
// Invariants, unless the operator gives -no-hold:
//   - The routes change only after every name server shows the hold, the producers have had
//     -route-wait to learn of it, and the consumers have caught up.
//   - After a failure that may have changed the routes in part, the hold stays until the command is
//     run again, or with -release.
//
// # Retiring
//
// The stage of a retirement is in the broker group's CommitLog, and its holds are on the name
// servers. The brokers are stopped only after every replica has shown that nothing is left to
// deliver, because one that is behind could return later and deliver its timer messages again.
// Before the first of them stops, the name servers get a record of the removal (leavingGroup), from
// which a later run continues when no broker can be asked any more.
package groupcmd

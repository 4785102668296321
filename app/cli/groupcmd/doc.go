// Package groupcmd implements `castor group`, which adds, retires and rebalances broker groups, and
// `castor topic move`. Package handover opens, holds and drains the queues for them.
//
// The commands keep no state of their own. Each run plans from what the brokers and name servers
// store, and every step can be repeated, so a run that follows an interruption does the rest.
//
// # Retiring
//
// The stage of a retirement is in the broker group's CommitLog, and its holds are on the name
// servers. The brokers are stopped only after every replica has shown that nothing is left to
// deliver, because one that is behind could return later and deliver its timer messages again.
// Before the first of them stops, the name servers get a record of the removal (leavingGroup), from
// which a later run continues when no broker can be asked any more.
package groupcmd

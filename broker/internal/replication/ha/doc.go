// Package ha makes this broker act on its role. Only a master may run the services that append to
// the log, and a change of role must neither let an old master append nor fail clients needlessly.
// So all appends belong to a term of the journal, which this package starts and ends.
//
// Each topology is a [Mode]. [Standalone] is master for one endless term. [Controlled] takes its
// role from the controllers; package controller says who may become master. [Master] and [Slave]
// have their roles from the configuration.
//
// # Changes of role
//
// On promotion the store is promoted, the inherited log is confirmed and dispatched, the master's
// services start, and only then are requests admitted. On demotion the term is fenced, its services
// are cancelled, and waiting requests fail. A term always ends before the next begins (roles.go).
//
// On electMaster or SIGTERM the switch is planned (handover.go). The master stops admitting
// requests, and waits until its log is confirmed and the successor has it. The controllers then
// elect the successor, and the requests that arrived meanwhile are forwarded there, so no send
// fails. A master that is not replaced within electionTimeout admits requests again.
//
// Every replica forwards the requests that need a master (rpc.Forwarder). It waits up to 2.5 s for
// an election, or 0.3 s if it is cut off from the master. The port keeper and groupAddress lead
// clients with an old route to a live replica; see docs/deploy/network.md.
//
// # Unhealthy masters
//
// A master reports itself as sick (Controlled.CheckHealth) when its disk is full, its log is
// damaged, or a write, a wait for the next segment or under SYNC_FLUSH a sync has taken 0.8 s. It
// also does so when too few replicas confirm its records, as when it cannot reach replicas that the
// controllers can. The controllers then move the role, if enough other replicas are healthy.
//
// A failed write or sync stops the broker. So does a hanging disk, once the group continues without
// this broker, because its clients would hang too (disk.go).
//
// # Below the minimum
//
// A master whose SyncStateSet is below the minimum confirms nothing, so that the replicas that left
// the set remain eligible. Consumers need offsets, locks and leases, however. After asideDelay the
// master therefore forks its state as an acting master does (package acting), and keeps their
// progress outside the log. It replays the fork into the log when the set has grown, and drops it
// if another replica becomes master first (aside.go).
//
// # Other files
//
//	standalone.go  a broker without replicas
//	master.go      ASYNC_MASTER and SYNC_MASTER
//	slave.go       SLAVE
//	acting.go      a slave that acts for its master
//	preonline.go   the master takes over that slave's progress
//	tail.go        the master fetches what a power loss took from its log; tail_slave.go serves it
//	origin.go      which of a master and a slave has another group's store
//	probation.go   holding clients at the start until that is known
//	repair.go      the master repairs its log from a slave
//	controlled.go  controller mode
//	minimum.go     minInSyncReplicas in controller mode
//	zones.go       minInSyncZones and the return to the preferred master
//	clock.go       a master whose clock is wrong
//	drained.go     drainedHost
//	address.go     whether this host has the IP of groupAddress
//	dledger.go     preferredLeaderId
//	level.go       format levels without controllers
//	guarantee.go   the meaning of an acknowledgement
package ha

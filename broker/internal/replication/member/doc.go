// Package member is the broker's side of the controller protocol. It gets the broker an id, sends
// its heartbeats and election reports, tells the [Replica] each newer [Role], and carries a
// master's changes of the SyncStateSet to the controllers. It decides nothing about replication.
//
// # Identities
//
// The controllers elect a replica for what it has acknowledged under its broker id. That is safe
// only while the id stands for the same log, although disks are emptied, copied and restored, on
// brokers and on controllers. These rules keep it so, once the group has none of Apache's servers
// and therefore elects by reports (store.go):
//
//   - Each store has a random id, and a broker id belongs to one store. An emptied broker therefore
//     gets a new broker id, and replaces the replica that was registered at its address.
//   - A store keeps the id of its group, and the last membership that named a master. Controllers
//     without a record of the group hear every member of the newest membership before they elect.
//     If no store has one, they wait for every broker that a name server lists (election.Found).
//   - Controllers whose record is older than a store's drop it, and learn the group in that way.
//   - A store of another group takes no role and serves no client ([Member.CheckGroup]). So a
//     replica that starts with a log holds its clients until the controllers have answered or a
//     master has accepted that log, for at most ha.ProbationTime.
//
// In any group, each start is a new incarnation, which the code also calls a life. Its upper half
// counts the starts on disk, so the controllers recognize a late request and an old copy of a disk.
//
// # Invariants
//
//  1. The replica is told roles in their order, one at a time: never one of an earlier epoch than
//     it knows or has in its log, and never a second master of an epoch.
//  2. An id is used only once it is on disk. After a lost answer it is applied for again under the
//     same check code.
//  3. A report is sealed, and the role of master is told, only after the saved role is durably
//     removed. A restart can then not lead back to the former master (reattach.go).
//  4. Controllers that elect by heartbeats never rely on a minInSyncReplicas above both
//     [Member.MinInSync] and the configured one.
//  5. A controller that hangs or is gone delays no call and no heartbeat to another one.
//
// # Steps
//
// machine.go is the pure core, which derives the next step from the answer to the last. A start is
// CONTROLLER_GET_NEXT_BROKER_ID, CONTROLLER_APPLY_BROKER_ID, CONTROLLER_REGISTER_BROKER and one
// answered BROKER_HEARTBEAT. From then on the member sends CONTROLLER_GET_REPLICA_INFO every
// second, and at once when the answer may have changed, so a lost notification does no harm. While
// the group has no master it sends CONTROLLER_ELECT_MASTER, with a report if it can (report.go).
// roleless.go describes a start at which no controller gives a role.
//
// # Goroutines
//
// Run owns one each for the steps, for SetRole, for the heartbeats and for the files (persist.go),
// and short ones for single requests. Member.mu and quorum.mu are never held together, nor over I/O
// or a call of the Replica.
//
// # Files
//
//	brokerIdentity              cluster#name#id, replaced atomically so that no crash loses the id
//	brokerIdentity-temp         the same with #registerCheckCode, while the id is applied for
//	brokerIdentity-starts       the number of starts, in decimal (controller.Starts)
//	brokerIdentity-controllers  a JSON cache by which a restart finds a replaced quorum
//	brokerIdentity-role         a JSON cache by which it finds its master while no controller leads
//	castor.identity             the store's ids; see docs/internals/format/identity.md
//
// Java: ReplicasManager, BrokerMetadata, TempBrokerMetadata. Start reading at machine.go, then
// member.go.
package member

// Package session tracks connected clients: their producer and consumer groups, and the groups'
// subscriptions. It also carries the broker's calls to clients.
//
// Membership is kept in memory on every replica and rebuilt from heartbeats. Only the filters that
// a group has used (history.go, filters.go), its subscriptions (record.go) and its last members
// (presence.go) are replicated.
//
// # The problem
//
// RocketMQ's clients divide a topic's queues themselves. Each asks for the sorted ids of its
// consumer group, and takes queues by its position in that list. A queue has one offset for the
// whole group. This is safe only if all members have the same subscriptions and different ids:
//
//   - A member moves the offset past the messages that its filter rejects. If another member wants
//     them, as during a rolling release, they are lost.
//   - Two processes with one client id take the same position. They read the same queues, and both
//     hold the lock of an ordered one.
//
// # The design
//
// The broker cannot change the clients, but it can choose its answers. So it keeps each member's
// own subscriptions, gives each member its own list of ids, and ends a read early where necessary.
//
//   - Members with equal subscriptions form a class. A class is left out of the lists while a wider
//     one, which wants all of its messages and more, can take its queues (class.go, list.go).
//   - A narrower member that still reads stops before a message that only a wider one wants
//     (share.go).
//   - A heartbeat does not prove that an application consumes. So a wider class counts only while
//     it reads, or during one trial. Otherwise it would hold up the group forever (reading.go).
//   - A wider member that disconnects without unregistering, or that its proxy loses, will probably
//     return. The others get its queues at once, but leave its messages for awaitTime (await.go).
//   - A pull without a heartbeat is matched to a member by its version. If that fails in a group that
//     has used several filters, it waits for its heartbeat (puller.go).
//   - A held request ends when its member changes its filter (change.go).
//   - Processes with one id are twins, and are told apart by their start times (twin.go).
//
// Broadcasting members have offsets of their own, so they may differ freely. The group attribute
// member.protection=false gives all members one list, as Apache RocketMQ does.
//
// # Invariants
//
//   - If all members have equal subscriptions and different ids, each gets Apache RocketMQ's list.
//   - A class loses its queues only to a class that is connected, counts as reading, and takes
//     every message that it takes. Neither may have an allocation strategy of its own.
//   - If a reader skips a message that another member wants, Share.Judge says so, and the caller
//     records the message as missed. Only a class that is known never to have been called is ignored.
//   - Twins that are identified hold their locks under different names.
//
// # Concurrency
//
// Registry.mu guards all groups, members and classes. A read of a group whose members agree needs
// only the group's immutable Settings. Registry.Run notifies consumers and expires silent clients.
// The ends of trials and of waits run on timers. Start reading at registry.go and membership.go.
//
// Java: ConsumerManager, ProducerManager, ClientManageProcessor, Broker2Client.
package session

// Package reconcile keeps the users, quotas, consumer groups and topic attributes of a cluster's
// broker groups equal.
//
// A tool sends a change to one broker group after the other, and misses those that are down. A
// deleted user would stay valid there. So each group keeps versioned entries in its own log
// (package definition), and each master fetches from every other group the entries that it lacks.
// Packages access and meta apply them through the master's log, from which its replicas get them.
//
// # Invariants
//
//   - Entries are only fetched, never pushed. Each master decides itself what enters its log.
//   - Nothing is adopted from a group with the history of another cluster, whatever a name server
//     says. Its deletions would otherwise delete this cluster's data.
//   - Groups share nothing if their access control differs, and users only with a peer that has
//     proved that it belongs to the cluster (answer.go).
//   - The deletions that a cluster has made before a group joins it remove none of that group's
//     topics, consumer groups or offsets. They do remove its users.
//
// # The exchange (exchange.go, answer.go, peer.go)
//
// Each master sends EXCHANGE_DEFINITIONS to every other group once a second, and at once after a
// change. The request and the answer hold the root, which is one digest of all entries. If the
// roots differ, the asker sends the digests of its buckets, and gets the entries of those that
// differ, in pages. A master that receives a request with another root than its own starts an
// exchange with the sender. A master that serves does not fetch from a group whose gate is closed,
// because most differing entries are changes that the other group has missed. After a successful
// exchange a master lists the other group as a member, unless that group is being retired. Before
// an operator's change a master fetches new entries (Refresh), so that the change outranks any
// change just made on another group.
//
// # Telling clusters apart (history.go, join.go)
//
// A cluster's identity is a set of ids; see package definition. An answer names the oldest, and an
// asker that has this id goes on at once. So do two groups without ids that list each other as
// members. Otherwise the asker fetches all entries, and compares the two histories before it
// applies any (relate):
//
//   - If both have an entry with the same time and writer, they are one cluster.
//   - If the asker has no history of its own, it joins the other's cluster.
//   - If only the other group has no history, the asker waits for that group to join.
//   - If each has its own history, they are foreign. Nothing is adopted or applied in memory, and
//     the gate does not wait. Only an operator's JOIN_CLUSTER ends that (Join).
//
// # The gate (gate.go)
//
// A broker that was away may lack a revocation. So a broker whose store lists other members holds
// all requests of clients at its start. A broker with users does too, because its store may be new
// or an old backup. This applies to every replica, because all serve reads. The gate opens when
// decideGate allows it, or after ReturnWait unless entries are being adopted. Until then /readyz
// fails, and the status says that the master refuses sends. A replica without a master goes on
// asking, and applies the fetched changes of users in memory (Access.Foresee).
//
// Read service.go first. Run has one goroutine that asks the name servers, and one for each other
// broker group. docs/internals/definitions.md has the formats.
package reconcile

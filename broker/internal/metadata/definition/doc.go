// Package definition keeps versions of the definitions that a cluster's broker groups share: users,
// rules, quotas, consumer groups, the attributes of topics, and the list of broker groups.
//
// Any broker group (below: group) takes changes while others are down. No quorum orders the
// changes, because groups with fixed roles or DLedger files share no controllers, and controllers
// can be rebuilt from nothing. So every group has versioned entries in its own log, and a merge
// decides between them. Packages meta and access write the entries, and package reconcile carries
// them between groups.
//
// # The merge (family.go, no I/O)
//
// The entries of one name are a Family. It has a head, which defines the name, and other parts: a
// user has its rules by scope, a quota its limits, and a topic the groups that have it. Two entries
// for one part are compared by these fields in turn, and the greater wins:
//
//  1. Of, the generation of the head that the part belongs to. A user who is created again
//     therefore has none of the former rules.
//  2. Generation, which counts creations and deletions. A deletion therefore outranks every change
//     of what it has deleted, whatever the clocks say.
//  3. Ms and Writer. Ms is the wall time, raised above that of the entry which the writer had. A
//     change therefore outranks what its writer had seen, and only changes that had not seen each
//     other depend on clocks.
//  4. Value, which breaks ties between defaults.
//
// An entry with the time 0 is a default: an automatic creation, or a definition from before format
// level 4. It changes nothing that exists on another group, and is only the value with which that
// group would create the name. Users and quotas from before level 4 have no entries, because their
// union would revive revoked users.
//
// A head also has the last generation that began with a command to delete the name's data
// (Entry.Purged). meta.Catalog.Adopt says when a group obeys it.
//
// # Identity (identity.go)
//
// At format level 5, a group without members stores a random id with its first entries. Its members
// are the other groups that it lists as part of its cluster. An upgraded group stores an id after
// it has heard from its members, unless they already have an id. Ids are entries that nothing
// supersedes, so a cluster's identity is the set of all its ids.
//
// # Invariants
//
//   - The merge is commutative, associative and idempotent. Groups that have seen the same entries
//     agree, in whatever order they saw them, and have the same Table.Root.
//   - A deleted name keeps its tombstone for good, so that no backup brings it back.
//   - No entry is stored without its effect: a Batch logs it with the change that it describes, or
//     after that change.
//
// docs/internals/definitions.md has the format.
package definition

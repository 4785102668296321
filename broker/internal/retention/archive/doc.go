// Package archive uploads segments to cold storage and expires them there, while the broker is
// master. Package expiry has the overview of when a message may be deleted.
//
// Package store/cold does the work. This package gives it the policy, and logs each
// change of its catalog, so that all replicas know the same objects. An object is soon the only
// copy of its messages, which leads to these invariants:
//
//   - An object expires only when it is older than the group's retention, the master's own
//     coldStoreReservedTime, and the longest reserve.time of any topic.
//   - With replicas, a configuration file can only lengthen the retention. Shortening it, and
//     coldStoreDeleteAll, take a command to the master. The catalog keeps both values, and each
//     replica copies a command into its own file (settings.go).
//   - An unreadable object is given up only by a command, and not while a replica that is away may
//     have its segment.
//
// archive.go has the master's loop and the commands. check.go tests each replica's access to the
// object store.
package archive

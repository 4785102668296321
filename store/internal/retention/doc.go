// Package retention watches the disks, and deletes the oldest segments of the local commit log.
//
// A message leaves the disk only with its whole segment. Segments go oldest first, and the last one
// never does. A topic's own retention, and emptying
// or deleting a topic, only hide its messages. The master's side of all this is in
// broker/internal/retention: expiry, relocate and waiting for the log, and archive for cold
// storage.
//
// A segment is deleted when it is due (dueBelow) and nothing keeps it (DeleteOld).
//
// # When a segment is due
//
// By age: the first message of the next segment is older than fileReservedTime. In addition, the
// hour is in deleteWhen, or a disk is above diskMaxUsedSpaceRatio, or an operator has asked, or a
// segment is due for lack of space. A segment that is being copied to a backup or a new replica
// (Cleaner.Held) is not due by age.
//
// For lack of space: cleanFileForciblyEnable is not false, and the disk is above
// diskSpaceCleanForciblyRatio, or has too little room to copy pinned records (pins.Disk.Cramped).
// The oldest segment is then due whatever its age, even if it is held. The disk is measured again
// after each deletion. By default (Policy.OnlySpare) that holds only below pins.Board.Spare, which the
// master grants where no consumer group is owed a message (broker/internal/retention/owed).
//
// If each replica judged age alone, a failover could take messages from consumers. So in a broker
// group of format level 4 or higher, only the master applies the rule of age. It posts the result
// as Pins.Aged, and expiry.Group logs that offset. Every replica, the master too, then finds the
// segments below the logged offset due, at any hour. A replica judges age alone only if it is low
// on space, follows a Java master, or uses cold storage, or while no offset is logged yet. Each replica
// measures its own disk.
//
// # What keeps a segment that is due
//
// A deleted segment cannot be replayed, so nothing may still depend on it after a power loss. Three
// steps can each lower the offset of the deletion, even on a full disk. S4 to S6 are the invariants
// of package store.
//
//  1. Pins (S6). A segment stays while a service needs one of its records: a timer or delayed
//     message, an open transaction, or an unacknowledged POP message. The master lifts such a pin
//     by copying the record to the end of the log (package pins). The record that lifts a pin must
//     be synced, so that a replay lifts the pin again. limitByPins has two exceptions for a
//     follower that must make room.
//  2. Cold storage (S5). A segment stays until it is uploaded, this replica has just read its whole
//     object, and the catalog is saved. coldtier.Tier.Release has two such exceptions too, and
//     does not need an object that the group has already deleted.
//  3. The checkpoint (S4). A segment stays until a synced checkpoint covers it, so that the queues,
//     the state and the projections never need it for a replay.
//
// The segments are deleted first, and then the queue units and keys that lead nowhere any more.
//
// # What a deletion means for consumers
//
// With cold storage, the segment was only a local copy. Its messages are gone when the master
// expires the object after coldStoreReservedTime (package cold). In a broker group, a replica that
// has deleted above the logged offset only lacks those segments. It reads their messages from other
// replicas, and fetches the segments again when it has room (fetch.go). They expire once no replica
// has them. In all other cases the messages are gone, apart from those that a compacted topic
// keeps.
//
// A replica fetches newest first, while its disk is five points and two segments below
// diskSpaceCleanForciblyRatio and has seven segments free.
//
// Run makes the passes, and RunFetch the fetches. Each pass ends by posting the room that is left
// to the pins.Board, by which the master limits sends and deliveries. Start reading at
// Cleaner.pass.
package retention

// Package expiry decides for a whole broker group which messages have expired.
//
// This comment is also the overview of when a stored message may be deleted. The answer spans
// several packages, because a deletion cannot be undone and must survive a failover unchanged.
//
// # When a segment is deleted
//
// Messages leave the disk only with a whole segment of the CommitLog, oldest first, and never with
// the segment that is being written. Each replica deletes its own files, in store/internal/retention,
// for one of two reasons.
//
//  1. Age. All messages of the segment are older than fileReservedTime, and either the hour is one
//     of deleteWhen, a disk is above diskMaxUsedSpaceRatio, or an operator has asked. A single
//     broker then deletes the segment. In a group, the master logs the offset below which the log
//     has expired ([Group]), and every replica deletes up to there once that record is confirmed.
//  2. Space. A replica whose disk is above diskSpaceCleanForciblyRatio deletes the oldest segment,
//     whatever its age. By default it does so only where the master finds nothing owed (package owed).
//     While a pin exists, so does one with room for fewer than four more segments.
//     The messages have not expired by that: the replica reads them from another one, and fetches
//     the segment again later. They are lost when no replica in reach has the segment, which
//     [Group] then logs. On a single broker they are lost at once.
//
// A replica that is short of space also applies the age rule by itself. So does every replica below
// format level 4 or behind a Java master, and for its local copies of segments in cold storage.
//
// # What holds a segment back, also on a full disk
//
//   - Pins. Timer messages, open transactions, delayed messages, retries, outboxes and popped
//     messages that are not acknowledged pin their segment. The master first copies them to the
//     end of the log (packages relocate, waiting and store/projection/pins). It does
//     not copy messages that were popped in order, popped ones beyond their share of the disk, or
//     any that are too large. Those are deleted with their segment. It makes no copies for a
//     replica whose log is more than three quarters pinned, which then keeps the segment.
//   - Unread messages of a topic with keep.unread, which pin their segment too (package unread).
//     Those that a command has released do so for ten more minutes (package grace).
//   - Cold storage. While it is on, a segment stays until its object is uploaded. Its messages then
//     live until the object expires, after coldStoreReservedTime or the longest reserve.time of any
//     topic, whichever is longer, or until coldStoreDeleteAll deletes them all (package archive).
//   - Checkpoints. All state that was derived from the segment is saved first. In a compacted
//     topic, that includes the last message of each key (package kinds/compact).
//
// A follower that must make room may in some cases delete a segment that is pinned or not uploaded.
// Package store/internal/retention names these exceptions.
//
// # When a message is gone for clients before its segment
//
//   - It is older than its topic's reserve.time, or an operator has emptied the topic. [Service]
//     logs, for each queue, the offset below which the messages are hidden, and store.MinOffset
//     applies it on every replica. Nothing is erased.
//   - An operator has deleted its topic, here or on another broker group of the cluster (package
//     metadata/meta). A protected topic can be neither deleted nor emptied. Package
//     undelete can undo both until the segments are deleted.
//   - A later message with its key has replaced it in a compacted topic.
//   - Its record is damaged, and no replica supplies it in time (journal.ReadOriginal).
//
// All this concerns confirmed messages. A replica may cut off the unconfirmed end of its log after
// a failover (package broker/internal/replication/replica). Package store/removal records each removal, and
// docs/internals/removal.md lists all of them, with the rare ones.
//
// # Invariants
//
//   - While a group has replicas, the offset below which its log has expired never falls. Every
//     master goes on from it, so a failover changes nothing for consumers.
//   - Age is judged by clock.ExpiryMs of the group's time, which trails a step of the clock that no
//     other replica confirms. Two cases do not wait for it: an operator's request, and the oldest
//     segment of a replica that is short of space, even if its disk is not full yet.
//   - fileReservedTime is the group's value. It counts as unlimited on a replica that has not
//     learned that value since its start (package replication/settings).
//   - The offset that follows from reserve.time is computed anew in each pass, so a wrong clock or
//     a mistyped value hides messages only until it is corrected. That of an emptied topic falls
//     only when an operator undoes the emptying.
package expiry

// Package compact keeps the last message of each key of compacted topics.
//
// The topics share the CommitLog with all others, and retention deletes whole segments of it. So
// the last message of each key, its survivor, needs a lasting copy outside the log. A horizon is
// the queue offset below which readers get only survivors.
//
// State is a projection of the log. Apply only notes where the messages of compacted topics lie. A
// checkpoint copies the last one of each key from the log into a bbolt file, in transactions that
// also hold the applied offset. The store serves these survivors below a queue's horizon, and
// wherever retention has deleted the log.
//
// The master's Service decides how far horizons move and which deletion markers go.
// It writes both to the log. So the content of the file depends on the log alone.
//
// The file is the only lasting copy of the survivors, so nothing is read from it without a check.
// table.go and seal.go have the checksums, and scrub.go the walk over all rows.
//
// # Invariants
//
//   - A replay of the log from the file's applied offset yields the right content. Retention
//     deletes a segment only after a whole checkpoint has passed it (checkpoint.go).
//   - A message that is lost still removes the older value of its key, because it may have been a
//     deletion. A damaged record holds up the checkpoint until it is repaired, replaced or given
//     up.
//   - A deletion marker never goes early, whatever the wall clocks do (ages.go).
//   - The last message of a queue stays even if it is an expired marker, because some readers wait
//     until they have seen it.
//
// # Size
//
// Keys take no memory. A topic's size is that of its survivors plus rowBytes for each, as of the
// last checkpoint. So a topic can exceed its limit by about a second of sends, and by delayed or
// transactional messages that become visible later (limit.go). A rewrite of the file runs within a
// checkpoint, so retention and changes of role wait for it (file.go).
//
// A topic that a Java broker has filled is adopted: the master appends copies of its messages in
// state records, newest first, and an adopted message counts unless its key has a later one.
//
// The format is in docs/internals/format/compaction.md.
package compact

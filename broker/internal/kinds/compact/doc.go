// Package compact keeps the last message of each key of compacted topics.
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
// A topic that a Java broker has filled is adopted: the master appends copies of its messages in
// state records, newest first, and an adopted message counts unless its key has a later one.
//
// The format is in docs/internals/format/compaction.md.
package compact

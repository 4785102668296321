// Package recovery brings the derived files into agreement with the commit log: at a start, and
// when the log of a replica is truncated or replaced.
//
// The log is the only original. Queues, index, state and projections are derived from it and saved
// later (package derived), so after a crash each may be behind the log or partly written. A start
// must find the end of the log, decide how much of it is confirmed, and replay what each file
// lacks. It calls Begin, opens the files, and then calls RecoverLog, Rewind, Replay and Finish.
//
// # What a start trusts
//
// The checkpoint has two offsets: the files are written up to Soft, and synced up to Hard. If only
// the process died, the page cache still has the unsynced writes, so Soft holds. The checkpoint's
// Boot names that cache. Any other unclean stop counts as a power loss, and only Hard holds. Queues
// are trusted only up to Hard in both cases. makePlan has these rules.
//
// On a single broker the whole log counts as confirmed. A replica replays only the part that its
// checkpoint or its state proves to be confirmed, because a new master may truncate the rest.
//
// Two marks in the checkpoint tell replication what a start could not rule out:
//
//   - LostPower: the log of a replica may lack what it had written and not synced.
//   - Torn: the log may lack records that this replica has acknowledged, so no election may rely
//     on its length.
//   - Dubious: the records from Sound on were not synced before a power loss, and may have holes
//     that no checksum shows. They must be compared with the master's.
//
// # After a failed sync
//
// The page cache then shows what the disk lacks, also to the next process (vfs.Evict). So a failed
// sync ends the writing of its file, and the next start evicts the pages that it cannot vouch for:
//
//   - Commit log: it reads the unsynced records, evicts the segments from there to their ends, and
//     writes the records again.
//   - Queues: after an unclean stop it drops the unsynced units, and evicts the end of a queue
//     before the first write.
//   - Key index: after an unclean stop it evicts the files before it reads them, and replays what
//     they lack.
//   - Checkpoint: it evicts the file before it reads it.
//   - Table files, such as state.db and raft.db: it evicts the meta pages, and the pages beyond the
//     last commit.
//
// The acting master's side log is never synced. The other files of a store are written whole, and a
// second attempt begins with an empty file. Tests cause the failure with vfs.Mem.FailWriteback.
//
// # Lost and damaged files
//
// A derived file is rebuilt from the log, if that reaches back far enough. Otherwise the store is
// distrusted (layout.Dir.Distrust): a single broker stops, and a replica waits for a copy of its
// master's store, which StartOver installs. Damage that a start meets in the log stops a single
// broker, unless it costs only the body of one message, or the replay has known of it before
// (givesUp). A replica starts all the same, and stays suspended until package repair has fetched
// the records that its replay needs (damage.go). With AcceptLoss, the operator lets a start go on
// without what is lost.
//
// # Invariants
//
// A start, a truncation and a replacement each change many files, and can be interrupted. So each
// first writes a synced checkpoint that claims only what will hold throughout, then changes the
// files, and claims more only at the end. A start after a power loss, and a truncation, leave out
// Boot meanwhile, so that the death of the process counts as a power loss. A replacement sets
// Wiping, on which the next start drops everything.
//
// The log is never truncated below its confirm offset. A replica that must drop confirmed records
// from its end replaces its whole store.
package recovery

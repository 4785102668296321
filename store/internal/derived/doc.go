// Package derived saves what a store derives from its log: queues, index, state and projections.
//
// Dispatch changes these in memory only. After a crash they are completed from the log, which works
// only if no file is ahead of the log, and the checkpoint is not ahead of any file. A save
// therefore syncs the log, then writes the queues, the index, the state and the projections, and
// writes the checkpoint last. A crash between two steps leaves the old checkpoint, and costs a
// longer replay. Nothing is saved during a fork, whose state is not that of the log.
//
// A disk can also lose, outdate or damage any one of these files. So each states the log offset
// that it reflects, and another file says which offset was last saved in it: the checkpoint for the
// state, and the manifest for the projections. A start replays the log from the offset that a file
// really reflects. If the log no longer reaches back that far, the store is distrusted
// (layout.Dir.Distrust). So is a store in which damage to the state or a projection is found at run
// time. queue_ends.go guards the one thing that no replay restores: the end of a queue whose
// messages have all expired.
//
// A clean shutdown saves, marks the checkpoint, writes Java's, and only then removes the abort
// file, so neither broker skips a recovery that it needs.
//
// Locks are taken in this order: the log's Role, Files.Saving, the lock behind Files.Pause.
package derived

// Package tablefile keeps tables of rows in a file. It is the only user of bbolt, and lies under the
// metadata of a store, light message queues, compacted topics and the raft log of a controller. Each
// of those owners encodes its own rows.
//
// bbolt makes a transaction atomic and durable, but leaves four problems to its caller.
//
// It trusts its pages. A damaged page makes it panic, and a file that was cut short causes a fault
// in its mapping. Every access therefore runs under Guard, which turns both into a Damage. Below its
// two meta pages it has no checksums, so an owner seals its values, and may keep a Tally of them.
// File.Open checks the pages that lead to those values, and the list of free pages.
//
// It goes on after a failed sync. The kernel may then have dropped pages that bbolt takes for
// written, so a later commit could succeed and yet refer to garbage. After a failed sync, or a panic
// in a write, a File is poisoned: it refuses every write with vfs.ErrSyncFailed. A write that fails
// before its sync, as on a full disk, has changed only free pages and may be repeated. File.Open
// evicts what an earlier process may have failed to sync.
//
// It does not create a file atomically. It takes an empty file for a new one, and refuses a file
// whose creation it could not finish. File.Open tells these cases from the loss of content.
//
// It holds a whole transaction in memory, so a large content cannot be exchanged in one.
// File.Replace fills a second file in many transactions, and renames it.
//
// bbolt maps its file, so that is one of the operating system, whatever vfs.FS the rest of a store is
// on. The package starts no goroutines. Start reading at file.go.
package tablefile

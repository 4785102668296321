// Package mirror implements castor mirror, which copies topics between two clusters. It sends only
// requests that Apache RocketMQ serves too, or has a substitute for them.
//
// A shard is the part of a topic on one broker group of the source. It is the unit of locking and
// of stored state. Each of its queues is copied to one fixed queue of the target.
//
// Invariants:
//   - A queue's destination is stored before its first message is sent, and never changes.
//   - A queue has one send in flight. After any failure, the target is read before the next send.
//   - A checkpoint is used only while both queues still hold the messages that it names.
//   - A loss is stored, in a checkpoint or a later copy, before status sees the queue pass it.
//   - A message is never copied to a cluster that its origin property names.
//
// Each shard has one goroutine that polls, one that renews its lock, and one for each queue with
// work. A semaphore limits the queues that hold messages in memory. mirror.run waits for them all.
//
// The algorithms are in plan.go, convert.go, checkpoint.go, copier.go and translate.go, which use
// no network. Read copier.go first. docs/internals/format/mirror.md describes the stored data.
package mirror

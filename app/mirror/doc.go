// Package mirror implements castor mirror, which copies topics between two clusters. It sends only
// requests that Apache RocketMQ serves too, or has a substitute for them.
//
// A shard is the part of a topic on one broker group of the source. It is the unit of locking and
// of stored state. Each of its queues is copied to one fixed queue of the target.
//
// # Progress
//
// The mirror has no disk, and no transaction spans the two clusters. A stored checkpoint is
// therefore usually behind the target. Each copy names its source message in its origin property,
// so the mirror brings a checkpoint of any age up to date by reading the target from there on. A
// restart thus sends nothing twice that it finds at the target.
//
// Either cluster can lose its newest messages in a failover, and then reuse their offsets. A
// checkpoint identifies the last message on each side, which reveals that. If the target has lost
// copies, the mirror makes them again. If the source has lost messages, the mirror continues after
// the last common one, and the earlier copies stay.
//
// The offset of a consumer group is translated by comparing messages, from the group's offset at
// the target on; see translator. Only one instance copies a shard at a time; see lease.
//
// # Invariants
//
//   - A queue's destination is stored before its first message is sent, and never changes.
//   - A queue has one send in flight. After any failure, the target is read before the next send.
//     The sends that follow are marked, so that Castor stores them once even if the failed one arrives late.
//   - A send begins at the checkpoint, so each earlier message is copied, filtered or a loss.
//   - A checkpoint is used only while both queues still hold the messages that it names.
//   - A loss is stored, in a checkpoint or a later copy, before status sees the queue pass it.
//   - A message is never copied to a cluster that its origin property names.
//
// # Goroutines and files
//
// Each shard has one goroutine that polls, one that renews its lock, and one for each queue with
// work. A semaphore limits the queues that hold messages in memory. mirror.run waits for them all.
//
// The algorithms are in plan.go, convert.go, checkpoint.go, copier.go and translate.go, which use
// no network. bare.go has the rules for a copy without room for its origin.
// Read copier.go first. docs/internals/format/mirror.md describes the stored data.
package mirror

// Package locate tells where the messages with a key or an id are, for each of their consumer groups.
//
// It stores nothing. Every copy of a message keeps its keys and its id: the timer, the half message,
// the delivered message, each retry and each dead letter. The key index therefore yields all of them,
// and the services say which are still pending.
//
// Some states follow from the absence of a copy: a timer that has ended without one was recalled, and
// a message behind a group's offset without one was consumed. A search reads the copies, then the
// states, and then the copies again. It trusts the states only if no copy has appeared meanwhile.
//
// The index is walked once for all topics, from its newest entries on. A search that runs out of time
// or of room says where it has stopped, and another request can resume it there.
//
// With thousands of topics a walk reads the whole index, which has 420 MB for every 20 million
// keys. The states of a message need every later index file, so they can be unknown if hundreds of
// those are not in the page cache.
//
//	record.go   what a record says about itself, without I/O
//	search.go   the choice of messages
//	copies.go   the queries of the index
//	judge.go    the state of a message
//	group.go    its state in a consumer group
package locate

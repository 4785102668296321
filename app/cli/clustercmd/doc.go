// Package clustercmd implements the everyday commands of castor for a running cluster: status,
// find, history, produce, consume, bundle, topic, consumer, user, config, deadletter, missed,
// quota, upgrade and host list.
//
// # Exit codes
//
// Scripts rely on the exit codes of topic, consumer, user, config and host list (daily.go). A
// command that reads prints what it has learned. It exits with 3 if a server has not answered, or a
// replica has answered for a master, and only warns of what the user may not see. A command that
// changes something exits with 0 only if it has changed something, and every broker group has the
// change or is sure to get it.
//
// # Produce and consume
//
// castor produce sends a line only after the one before is acknowledged, so the lines keep their
// order. It repeats a send for long enough to outlast a failover (adminclient.Client.Deliver). A
// sharding key selects its queue from the writable ones, and would move if some were missing. Lines
// with such a key therefore fail while a broker group that may have the topic has no master. In a
// compacted topic the keys select the queue, if the caller may read the topic's settings.
//
// castor consume merges the queues by store time (reader.go), and reads no retries. With -group it
// commits only what it has written, so a failure can repeat messages but cannot skip any.
//
// # Saved messages
//
// castor site resend merges the files of all hosts (saved_merge.go), and offers each message to the
// master. That decides whether it has the message already, so the command keeps no state. It settles
// a file only after every line of it has been dealt with.
//
// # Bundle
//
// A bundle is meant to be given to other people. Every file but the Go profiles passes redact.go,
// which masks secrets, their paths, and values that may be misplaced secrets.
package clustercmd

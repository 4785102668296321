// Package chaos implements castor chaos. It starts a cluster of processes, keeps it under load,
// injects one fault per round and checks that:
//
//   - every acknowledged message is in its queue, in the order of sending;
//   - no committed consumer offset goes back;
//   - the messages of an ordering key stay in one queue and are first delivered in order;
//   - every message sent after a consumer started is delivered to it;
//   - no delayed message is delivered early.
//
// Start with faults.go, the table of faults, and rounds.go, which runs them. The checks are in
// load.go and ledger.go. Disk and Clock in hooks.go are the only code that runs inside the servers.
//
// With -soak it runs one long test instead, which begins in soak.go.
//
// One goroutine injects faults and owns the processes. The goroutines of the load only send
// requests. The command needs Linux; on other systems it compiles and returns an error.
package chaos

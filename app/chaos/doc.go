// Package chaos implements castor chaos. It starts a cluster of processes, keeps it under load,
// and injects one fault per round. Package workload provides the clients and judges what they see.
// The run also checks that a route keeps its number of queues, and that a new consumer misses nothing.
//
// Start with faults.go, the table of faults, and rounds.go, which runs them. timeline.go says what the
// faults excuse. Disk and Clock in hooks.go are the only code that runs inside the servers.
//
// With -soak it runs one long test instead, which begins in soak.go.
//
// One goroutine injects faults and owns the processes. The goroutines of the load only send
// requests. The command needs Linux; on other systems it compiles and returns an error.
package chaos

// Package change carries out the changes of a cluster for castor, mqadmin, castor apply and the
// console. A tool parses, asks and prints. It gives an Editor the broker groups to change and its
// Policy, and calls one function.
//
//	terms.go   what the answer to a question allows
//	dialog.go  how a command line asks
//	policy.go  how mqadmin differs from the other tools
//	editor.go  how a change reaches the broker groups
//	plan.go    writing a plan of package planner
//	topic.go   topics
//	group.go   consumer groups
//	access.go  users, rules and quotas
//
// What is confirmed is what is done. After an answer, a tool plans again within the bounds that it
// has shown. It carries that plan out if the Terms of the question cover it, and otherwise asks
// again.
//
// A change can be interrupted at any request. Its requests are in an order from which the same
// command, run again, finds the rest and finishes it.
//
// The changes in which no tool has a policy have their one function in package adminclient. Those
// are Restore, ResetOffsets, Unsubscribe, Redeliver, ResendDeadLetters, DismissDeadLetters and
// UpdateBrokerSettings, which package serverconf calls for the replicas too.
package change

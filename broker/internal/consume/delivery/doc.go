// Package delivery is how consumers' requests are admitted, wait for messages, and get leases.
//
// A Table (table.go) holds waiting requests. It has two kinds of owner, which differ in whom a message
// wakes. A pull takes nothing away from other pulls, so Pulls (pulls.go) wakes all that match. It runs
// on every replica. Pops compete, so Pops (pops.go) wakes one, which wakes the next if messages remain.
// It lasts for one term of a master. Packages pop and lite each have one, and supply the Source over
// which a Pop (cycle.go) goes from its admission (admit.go) to its answer.
//
// Java: PullRequestHoldService, PopLongPollingService.
package delivery

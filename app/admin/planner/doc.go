// Package planner decides about changes of topics and consumer groups, for all tools. A Cluster has
// the present definitions, and a Change the wanted ones. Cluster.Plan returns the writes, the
// refusals and the warnings.
//
//	cluster.go   the present state
//	change.go    the wanted state
//	plan.go      the result; start reading here
//	finding.go   the rules by name
//	valid.go     what a broker would refuse
//	queues.go    what would strand messages or move sharding keys
//	ordered.go   which topics are ordered
//	override.go  settings that are stored, but not in force; override_proxy.go has those of brokers
//	read.go      the requests that fill a Cluster; only this file and read_order.go have I/O
//
// Package change has the refusals that each tool waives, and writes a plan.
//
// A plan judges only what changes, because a store that came from Apache RocketMQ may hold
// definitions that it would refuse.
package planner

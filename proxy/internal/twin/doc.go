// Package twin gives Castor and Apache RocketMQ the same random programs, and compares what their
// applications see. tests/clients/twin/run.py starts the servers and runs it. It lies under proxy because
// it needs the messages of gRPC, and it consists of tests only.
//
// A program has one topic, one consumer group of up to two members, a producer and an operator. Each side
// runs it alone, and writes one line for each step: the errors, and the messages with their order and
// properties. The two transcripts must be equal.
//
// Apache RocketMQ dispatches, retries and delivers timers in the background. So a step ends only when its
// effect can be read, and no line depends on how long that took. If the transcripts still differ, Apache's
// side runs again. Castor's side does not, because a race there is a fault. It runs once more only for the
// listed races of mayBeJudgedAgain and mayBeSentBackAgain, if a send was too slow or has an unknown outcome, or if a
// master has failed between a pop and its answer.
//
// Where the manual lists a difference, Apache's side is driven so that it
// gives Castor's result, or both sides avoid the case. Each such place names its row with side.allows.
//
//	program_test.go    the steps, and how they are drawn
//	side_test.go       runs a program on one side
//	hold_test.go       the step in which a request is held
//	switch_test.go     what the clients do after a change of master
//	moves_test.go      the steps that compete with a reset: late commits, suspensions, seeks and clones
//	operator_test.go   the operator's steps
//	remoting_test.go, pull_test.go, grpc_test.go, lite_test.go   the clients, which behave as Java's do
//	listed_test.go     the differences that the manual lists
//	search_test.go     runs many programs at once
//	shrink_test.go     shrinks one that differs
package twin

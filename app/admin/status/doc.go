// Package status examines a cluster and reports its health: the state of each server, the problems
// and the alerts. It also finishes an upgrade, which depends on that report.
//
// [Read] in survey.go collects the servers' responses, and assess in status.go derives the report
// from them without I/O. A server that does not answer is a finding, and not an error. Of Apache's
// brokers, only presence, replication and the disk are checked.
//
// # Problems and alerts
//
// A cluster is healthy if it has no problem. Package alertrule defines the alerts, and marks those
// that are problems too. Failing cold storage, held sends and an unfinished remapping are further
// problems. Alerts with one cause form one finding (cause.go), so that a lost host is reported
// once.
//
// # Verdicts
//
// Tools print verdicts, and do not judge. [JudgeBroker] gives that on a broker. That on a consumer
// group is lag.Group.Verdict, for a group from [ReadConsumers] or [Status.JudgeConsumers].
//
// # The path of clients
//
// Every server can be well while clients fail, so the status also goes where they go (path.go). A
// fault in routes, addresses or probes counts only if it is still there after secondLookPause,
// because brokers need a moment to register after an election. These are problems:
//   - A name server of the caller, or of the brokers' namesrvAddr, lacks a broker group, a running
//     replica or the master (routes.go).
//   - The clients of a named listener get no address of their own for a broker (listeners.go).
//   - Nothing answers at a groupAddress, or another broker group does. Through a named listener,
//     the address is that in namedGroupAddresses.
//   - A probe cannot be sent to a broker group, or cannot be read back.
//   - A certificate has ended, or does not lead to the tool's tls.client.trustCertPath. Host names
//     and generated certificates are not checked (certificates.go).
//
// A proxy that reports to the brokers but that the tool cannot reach is no fault, because only
// clients need to reach it.
//
// # Probes
//
// A probe is an ordinary send to SELF_TEST_TOPIC, and a pull of its offset by SELF_TEST_C_GROUP,
// which commits nothing. Probes use no POP. So that one cause gives one finding, a path that
// another check has reported is not probed, and a proxy is tried only with the broker groups that
// have passed. The proxy chooses the broker group of a gRPC send, so that send is left out unless
// all have passed. A proxy is tried at its own address, and not at remotingAccessAddr.
//
// # Hosts
//
// A server belongs to the host in its address, and a proxy also to that in its proxyName. Names are
// compared as text, and are not resolved. The servers of a drained host raise nothing unless its
// replica is the master. A broker group that cannot fail over only because of that host is healthy
// (drained.go).
package status

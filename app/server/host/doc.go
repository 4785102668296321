// Package host runs the name server, controller, broker, proxy and console of one host as one
// service: castor server. An operator then has one file and one unit on each host, and not five.
//
// # Parts
//
// Each part is the ordinary daemon in a process of its own, so one that hangs or crashes does not
// stop the others. The server derives their files from the host's file, starts a part again when
// it ends, and reports on all at one address. It asks each part for its probes and metrics on a
// Unix socket, which cannot collide with a configured port. A part tells the server when it has
// started, and why it has failed, in the protocol of package service.
//
// The server's own unit becomes active when all parts have started and the host is ready, or after
// readyTimeout without readiness. If a part's first start fails for a cause that needs the
// operator, the server ends. After later failures it keeps trying (keepRunning).
//
// # Hosts
//
// The hosts of a cluster are the members of the controllers' quorum, and all use the same ports.
// The list in the file only founds the quorum. The server follows later changes, so the replacement
// of a host needs no edit on the others. A host joins by itself while the quorum is smaller than its
// list, as after a revival. Until then the hosts that the revival has left out stay in the others' lists.
//
// The hosts of a further broker group run no name server and no controller. Their files name the first
// hosts as controllerHosts, whose changes they follow too.
//
// # Invariants
//
//   - The list of hosts that the parts get contains this host, unless it is a further one.
//   - An empty broker creates the broker group only on the first host of the file, which may bring
//     the store of a single server. The others wait until the group has had a master (awaitGroup).
//   - A host never creates a quorum if it is in addedHosts, or has dropped the log of a former quorum:
//     its controller gets controllerJoinOnly.
//   - The server never removes a store. Only castor site rejoin does, after it has saved the messages.
//   - A host that was a member stops once a leading controller no longer lists it or its replica, and it does not
//     start as a single server (replaced.go).
//   - A setting that was changed at run time survives restarts until the host's file changes the
//     same setting (keepChanges).
//
// # Files
//
//	file.go      reading the host's file (pure)
//	container.go the settings of a container, which has no file (pure)
//	parts.go     the keys of each part (pure)
//	folder.go    the derived files in dataDir
//	key.go       the key for passwords, if the file names none
//	delivery.go  taking the files of castor rotate
//	server.go    the order of start and stop
//	process.go   running one part
//	report.go    what the service manager is told
//	quorum.go    following the quorum, and waiting for the broker group
//	further.go   the host of a further broker group
//	replaced.go  refusing a host whose data does not fit the cluster
//	rejoin.go    joining a quorum, and leaving the one that a revival has ended
//	sites.go     the site of each host (pure)
//	endpoint.go  /livez, /readyz and /metrics
//	merge.go     joining the metrics of the parts (pure)
package host

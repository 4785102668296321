// Package host runs the name server, controller, broker, proxy and console of one host as one service: castor server.
//
// Each part is the ordinary daemon in a process of its own, so one that hangs or crashes takes no other along. The
// server derives their files from the host's file, restarts them, and reports on them at one address.
//
// The hosts of a cluster are the members of the controllers' quorum, and all use the same ports. The list in the file
// only founds the quorum. The server follows later changes, so the replacement of a host needs no edit on the others.
//
//	file.go      reading the host's file (pure)
//	container.go the settings of a container, which has no file (pure)
//	parts.go     the keys of each part (pure)
//	folder.go    the derived files in dataDir
//	server.go    the order of start and stop
//	process.go   running one part
//	report.go    what the service manager is told
//	quorum.go    following the quorum, and waiting for the broker group
//	endpoint.go  /livez, /readyz and /metrics
//	merge.go     joining the metrics of the parts (pure)
package host

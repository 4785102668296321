// Package hostcmd implements castor init, which writes the files of a cluster of castor servers,
// and castor host, which takes a host of a running cluster out of service or replaces it.
//
// castor init completes all files in memory before it writes one, so a bad argument changes
// nothing. Two clusters with the same secret and names must not arise. So the hosts that stay must
// be a majority of the old and of the new list, and added hosts may only join a quorum. The hosts
// of a further broker group get the same secrets and settings, and use that quorum (groups.go).
//
// castor host drain is refused unless the other hosts have the replicas that sends need, a majority
// of the controllers and a name server. castor host replace removes the old host only after the new
// one is in sync. It removes the old replicas last, because they are how a repeated command finds
// its work.
//
// castor rotate replaces a secret in steps (rotation.go). It records the rotation in the folder first, then
// writes each step into the folder, and begins the next only when every host says that it uses the files.
package hostcmd

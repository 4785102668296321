package handoff

import "time"

// A broker or a port keeper dismisses a client to make it connect again, through its load balancer.
// Requests are answered with GO_AWAY if the client understands that, and long polls are refused
// otherwise. The connection is closed when no request is outstanding.
const (
	// DismissWait is how long a dismissed connection stays open at least. In that time a client
	// moves by itself after GO_AWAY, or repeats the polls that were released and then pauses.
	DismissWait = 500 * time.Millisecond
	// DismissQuiet is the silence after which a dismissed connection is closed. A busier one is
	// closed right after a reply, when the client is least likely to be writing.
	DismissQuiet = 200 * time.Millisecond
	// DismissRemark is the remark of the refusals.
	DismissRemark = "this replica cannot serve now; connect again"
)

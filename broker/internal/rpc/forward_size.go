package rpc

import (
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// maxForwardedFields leaves room for the fields of a hop below the 1,024 that a server parses.
	maxForwardedFields = 1000
	// hopBytes exceeds what a frame holds beside the client's fields and body.
	hopBytes = 16 << 10
	// escapedBytes is the most that one byte of a field can take in a JSON header.
	escapedBytes = len(`\u0000`)
)

// checkForwardable refuses a request whose copy another replica might be unable to read. That replica would
// close a connection that all clients share, and their unanswered sends would be repeated.
func (f *Forwarder) checkForwardable(r *remoting.Request) error {
	fields := 0
	head := hopBytes
	r.EachExt(func(key, value []byte) bool {
		fields++
		head += escapedBytes * (len(key) + len(value) + 1)
		return true
	})
	// The length of a header has 24 bits, however large a frame may be.
	if fields > maxForwardedFields || head >= remoting.MaxFrame ||
		head+len(r.Body) > max(f.Config().MaxFrame(), remoting.MaxFrame) {
		return code.New(code.MessageIllegal,
			"a request of %d bytes with %d header fields is too large to forward", r.Size(), fields)
	}
	return nil
}

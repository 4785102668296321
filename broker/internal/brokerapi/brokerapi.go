// Package brokerapi defines the operations of a broker independently of any transport. The services
// under broker/internal implement it, and broker/internal/rpc adapts the remoting protocol to it.
//
// # Calling convention
//
// Arguments are borrowed until the method returns: strings and slices may alias a network buffer.
// Results are borrowed until Done returns.
//
// If a method that takes a Completion returns an error, Done is not called. Otherwise Done is
// called exactly once, possibly before the method returns, and must not block.
//
// Errors that a client should see are of type *code.Error.
package brokerapi

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
)

// Call describes the caller of an operation. It is passed by value, so it stays on the stack.
type Call struct {
	// Peer is the address of the client, even if another replica forwarded the request.
	Peer netip.AddrPort
	// User is the authenticated user, or "". Unlike other arguments, it may be kept.
	User string
	// Session is the connection on which the request arrived. It may be nil for a send.
	Session Session
	// Origin is the consumer's own session, if another replica has forwarded its request.
	Origin   Session
	Language code.Language
	Version  code.Version
	// MayBlock allows the operation to wait for the disk or for a metadata change. Without it, such
	// an operation returns ErrWouldBlock.
	MayBlock bool
	// MayCompute allows the operation to apply a costly filter. Without it, such an operation returns
	// ErrCostlyRead.
	MayCompute bool
	// Uncalled marks the heartbeat of a consumer that has never asked its proxy for messages.
	Uncalled bool
	// Listens is set for a heartbeat with adminext.ListensField.
	Listens bool
	// MayForward lets a heartbeat return ErrNotMaster if the master must create one of its groups.
	MayForward bool
	// Oneway is set for a commit whose client waits for no answer, even if a replica between them does.
	Oneway bool
}

// Owner returns to whom the call is accounted.
func (c *Call) Owner() limits.Owner { return limits.OwnerOf(c.User, c.Peer.Addr()) }

// Consumer returns the session on which the caller sends its heartbeats to this broker.
func (c *Call) Consumer() Session {
	if c.Origin != nil {
		return c.Origin
	}
	return c.Session
}

// QuickWork is the work of filters, in the units of store.Filter, for which a goroutine that serves
// many clients is interrupted.
const QuickWork = 64 << 10

// FilterAllowance is the work that filters may still do.
type FilterAllowance int

// Spend takes work from the allowance, and reports whether there was enough.
func (a *FilterAllowance) Spend(work int) bool {
	if work > int(*a) {
		return false
	}
	*a -= FilterAllowance(work)
	return true
}

// FilterWork returns the work that filters may do for the call. costliest is that of one message
// with the longest properties, so that a call with MayCompute always makes progress.
func (c *Call) FilterWork(costliest int) int {
	switch {
	case c.MayCompute:
		return 128*QuickWork + costliest
	case c.MayBlock:
		return 16 * QuickWork
	}
	return QuickWork
}

// NeedsCompute reports whether a read that has used up FilterWork must return ErrCostlyRead, rather
// than the position that it has reached.
func (c *Call) NeedsCompute(advanced bool) bool {
	returnsPosition := c.MayBlock && advanced
	return !c.MayCompute && !returnsPosition
}

// Completion receives the outcome of an asynchronous operation.
type Completion[T any] interface {
	Done(result *T, err error)
}

// CompletionFunc adapts a function to a Completion.
type CompletionFunc[T any] func(result *T, err error)

// Done calls f.
func (f CompletionFunc[T]) Done(result *T, err error) { f(result, err) }

var (
	// ErrNotStored is the answer to a send with OnlyFind whose messages are not all stored.
	ErrNotStored = code.New(code.NotLeaderForQueue, "the queue has moved, and the repeated send was not stored before")
	// ErrWouldBlock means that the operation must be repeated with Call.MayBlock set.
	ErrWouldBlock = errors.New("the request is passed to a worker that may wait, because the operation would block")
	// ErrColdRead is the ErrWouldBlock of an operation that has to read messages from the disk.
	ErrColdRead = fmt.Errorf("%w on a disk read", ErrWouldBlock)
	// ErrWouldCreate is the ErrWouldBlock of a request that has to wait for a new topic or group.
	ErrWouldCreate = fmt.Errorf("%w on the creation of a topic or a group", ErrWouldBlock)
	// ErrArchiveRead is the ErrColdRead of an operation that has to read from cold storage.
	ErrArchiveRead = fmt.Errorf("%w in cold storage (the object store that holds old CommitLog segments)", ErrColdRead)
	// ErrCostlyRead means that the operation must be repeated with Call.MayCompute set.
	ErrCostlyRead = errors.New("the message filter needs more work than the call allows, " +
		"so the read is repeated without that limit")
	// ErrNotMaster means that nothing was appended, so the request can be forwarded to the master.
	ErrNotMaster error = code.New(code.ServiceNotAvailable, "service not available now: this broker is not the master")
)

// MissingField returns the error for a request that lacks a required field, in Java's wording.
func MissingField(name string) error {
	return code.New(code.SystemError, "the custom field <%s> is null", name)
}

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

	"github.com/castor-mq/castor/remoting/code"
)

// Call describes the caller of an operation. It is passed by value, so it stays on the stack.
type Call struct {
	// Peer is the address of the client, even if another replica forwarded the request.
	Peer netip.AddrPort
	// Session is the connection on which the request arrived. It may be nil for a send.
	Session  Session
	Language code.Language
	Version  code.Version
	// MayBlock allows the operation to wait for the disk or for a metadata change. Without it, such
	// an operation returns ErrWouldBlock.
	MayBlock bool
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
	// ErrWouldBlock means that the operation must be repeated with Call.MayBlock set.
	ErrWouldBlock = errors.New("the operation would block")
	// ErrColdRead is the ErrWouldBlock of an operation that has to read messages from the disk.
	ErrColdRead = fmt.Errorf("%w on a disk read", ErrWouldBlock)
	// ErrArchiveRead is the ErrColdRead of an operation that has to read from cold storage.
	ErrArchiveRead = fmt.Errorf("%w in cold storage", ErrColdRead)
	// ErrNotMaster means that nothing was appended, so the request can be forwarded to the master.
	ErrNotMaster error = code.New(code.ServiceNotAvailable, "service not available now: this broker is not the master")
)

// MissingField returns the error for a request that lacks a required field, in Java's wording.
func MissingField(name string) error {
	return code.New(code.SystemError, "the custom field <%s> is null", name)
}

package remoting

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// minDecoding is the least memory of a Decoding. With it, a body that a reader decodes is light
	// in the sense of package flow, so it passes the large ones.
	minDecoding = 40 << 20
	// decodingWait is how long a request may wait for that memory.
	decodingWait = 5 * time.Second
)

// ErrNoDecoding refuses a request whose body cannot be decoded now.
var ErrNoDecoding = code.New(code.SystemBusy, "%s, too many large requests are being decoded", overload)

// Decoding bounds the memory that the decoded bodies of a server take together. A body is charged
// the most that it may decode to, before it is read. It is safe for concurrent use.
type Decoding struct {
	budget   flow.Budget
	refusals *limits.Refusals
}

// NewDecoding returns a bound of a sixteenth of the memory. refusals may be nil.
func NewDecoding(refusals *limits.Refusals) *Decoding {
	size := max(limits.MemoryShare(16), minDecoding)
	limit := func() int64 { return size }
	return &Decoding{budget: flow.Budget{Name: limits.RequestBytes, Limit: limit}, refusals: refusals}
}

// Run calls work, which decodes a body and keeps the result no longer than it runs. If the memory
// is taken, it waits for some seconds or not at all, and then returns ErrNoDecoding.
func (d *Decoding) Run(o limits.Owner, bodyBytes int, mayWait bool, work func() error) error {
	if bodyBytes <= smallBytes {
		return work()
	}
	account := new(flow.Account)
	bytes := int64(fastjson.Bound(bodyBytes))
	var wait time.Duration
	if mayWait {
		wait = decodingWait
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	if !d.budget.Await(ctx, account, bytes) {
		d.refusals.Add(d.budget.Name, o)
		return ErrNoDecoding
	}
	defer d.budget.Release(account, bytes)
	return work()
}

// Around returns a handler that calls serve within Run. It waits only in a lane.
func (d *Decoding) Around(serve func(*Request) error) func(*Request) error {
	return func(r *Request) error {
		if len(r.Body) <= smallBytes {
			return serve(r)
		}
		return d.Run(r.owner(), len(r.Body), r.OnLane(), func() error { return serve(r) })
	}
}

package ha

import (
	"errors"
	"sync/atomic"
	"time"
)

// ProbationTime bounds how long a replica holds its clients at its start, while nobody has said whether its
// store belongs to the group. It is shorter than the timeouts of clients, so their requests are then served.
const ProbationTime = 2 * time.Second

// ErrProbation is the result of Mode.CheckGroup during that time.
var ErrProbation = errors.New(
	"this broker has just started, and does not know yet whether its store belongs to this broker group")

// probation is the time in which a replica holds its clients. The zero value has ended.
type probation struct{ until atomic.Pointer[time.Time] }

func (p *probation) begin() { p.until.Store(new(time.Now().Add(ProbationTime))) }

func (p *probation) end() { p.until.Store(nil) }

// check returns ErrProbation until the time has passed or settled returns true.
func (p *probation) check(settled func() bool) error {
	until := p.until.Load()
	if until == nil {
		return nil
	}
	if settled() || !time.Now().Before(*until) {
		p.end()
		return nil
	}
	return ErrProbation
}

package mirror

import (
	"bytes"
	"context"
	"hash/crc32"
	"math"

	"github.com/castor-mq/castor/message"
)

// A message whose properties have no room for the origin gets a bare copy, which is sent alone. Unused bits of its
// system flag name the source cluster, and its original is found by its content. A bare copy is not copied again,
// because it cannot list the clusters that it has passed.

const (
	bareShift = 16
	bareMask  = 0x7FFF << bareShift
)

// bareFlag returns the bits of the system flag for a bare copy from a cluster. They are not all zero.
func bareFlag(cluster string) int32 {
	const values = bareMask >> bareShift
	return int32(1+crc32.ChecksumIEEE([]byte(cluster))%values) << bareShift
}

// isBareCopy also looks at the size, in case a client has a use for those bits.
func (r *record) isBareCopy() bool {
	return r.sysFlag&bareMask != 0 && len(r.props) > message.MaxProperties/2
}

func (r *record) isBareCopyFrom(cluster string) bool {
	return r.isBareCopy() && r.sysFlag&bareMask == bareFlag(cluster)
}

// isOriginalOf compares a message with a bare copy, by their ids, their born times and the checksums
// of their bodies. It needs no bodies.
func (r *record) isOriginalOf(bare *record) bool {
	sameID := bytes.Equal(r.props.Lookup(message.PropUniqueKey), bare.props.Lookup(message.PropUniqueKey))
	// A message without an id gets a made-up one when it is read, and those need not agree.
	bothLackID := r.addedBytes > 0 && bare.addedBytes > 0
	sameBody := r.bodySum == bare.bodySum || r.sysFlag&message.FlagNeedUnwrap != 0 // That sum is of a whole batch.
	isNamedAlike := sameID || bothLackID
	return isNamedAlike && sameBody && r.bornMs == bare.bornMs
}

// followBareCopy advances over a bare copy, if it is that of the next message to be copied.
//
// The search passes only messages that the filter leaves out, and accepts none behind a gap. A
// wider search could find a later message with the same content, and skip all those before it.
func (p *pair) followBareCopy(ctx context.Context, bare *record) error {
	var filtered int64
	_, err := scan(ctx, p.source, p.Next, math.MaxInt64, func(r *record) (bool, error) {
		followsNoGap := r.offset == p.Next+filtered
		if r.isOriginalOf(bare) && followsNoGap {
			p.handled.add(handled{Copies: 1, Filtered: filtered})
			p.setCopied(r.offset, r.storedMs)
			return false, nil
		}
		filtered++
		return p.filters != nil && p.filters(r), nil
	})
	return err
}

// checkBareCopy is checkCopy for a bare copy.
func (t *translator) checkBareCopy(ctx context.Context, bare *record) (string, error) {
	for _, source := range t.sources {
		isOriginal := func(r *record) (bool, error) { return r.isOriginalOf(bare), nil }
		if found, err := findLast(ctx, source, source.committed, isOriginal); found != nil || err != nil {
			return "", err
		}
	}
	return stopUnconsumed, nil
}

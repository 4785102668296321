package rocketmq

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/castor-mq/castor/message"
)

// recordMargin is what an append needs beside a record: its seal, and the mark at the end of a segment.
const recordMargin = 16 + message.BlankSize

// notes lists properties that only inform of a message's way. Fit drops them in this order.
var notes = [][]string{
	{
		message.PropWait, message.PropTraceOn, message.PropMsgRegion, message.PropCluster, PropMinOffset, PropMaxOffset,
		"CONSUME_START_TIME", PropTimerEnqueueMs, PropTimerDequeueMs, PropTimerRollTimes,
	},
	{
		message.PropDLQOriginID, message.PropReconsumeTime, message.PropMaxReconsumeTimes, PropUndeliverable,
		PropAttempts,
	},
	{message.PropOriginMessageID, message.PropDLQOriginTopic},
}

// Shorten drops notes from props, in the order of Fit, until at most limit bytes or no notes are left.
// The result may alias props.
func Shorten(props message.Props, limit int) message.Props {
	for _, names := range notes {
		if len(props) <= limit {
			break
		}
		props = props.Without(nil, func(name []byte) bool { return slices.Contains(names, string(name)) })
	}
	return props
}

// ErrNoRoom means that a record is larger than a segment of the log.
var ErrNoRoom = errors.New("the record is larger than mappedFileSizeCommitLog allows")

// Fit prepares the copy of a stored message for a log with segments of the given size. The message may have
// no room for what the copy adds. The copy then goes without its checksum, without notes, and at last without
// the further properties that the caller names, in their order. It never loses one that a producer has set.
// After an error, d is as before.
func Fit(d *message.Draft, segmentSize int64, further ...string) error {
	fits := func(d *message.Draft) error {
		err := d.Prepare()
		if err == nil && int64(d.Size()+recordMargin) > segmentSize {
			return ErrNoRoom
		}
		return err
	}
	err := fits(d)
	if err == nil {
		return nil
	}
	less := *d
	text := message.Props(slices.Concat(d.Properties, d.MoreProperties))
	less.MoreProperties = nil
	less.CRC = false
	for _, names := range slices.Concat([][]string{nil}, notes, slices.Collect(slices.Chunk(further, 1))) {
		text = text.Without(nil, func(name []byte) bool { return slices.Contains(names, string(name)) })
		less.Properties = text
		if len(text) > message.MaxProperties {
			less.Properties = bytes.TrimSuffix(text, []byte{message.PropSeparator})
		}
		if err = fits(&less); err == nil {
			*d = less
			break
		}
	}
	return err
}

// MakeRoom is Fit for a caller that prepares d later, and learns then whether it fits. It costs
// nothing unless the properties are close to their limit.
func MakeRoom(d *message.Draft) {
	const checksumBytes = 64
	if len(d.Properties)+len(d.MoreProperties) > message.MaxProperties-checksumBytes {
		_ = Fit(d, math.MaxInt64)
	}
}

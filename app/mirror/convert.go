package mirror

import (
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

const (
	// propBornTime holds the original born time of a copy that has the born time of its batch.
	propBornTime = rocketmq.PropMirrorBornTime

	maxBatchBytes = 256 << 10
)

// rules selects the messages of one source queue and turns them into copies.
type rules struct {
	topic         string   // The topic at the source.
	queue         queueID  // The queue at the source.
	targetCluster string   // A message that has passed this cluster does not return to it.
	tags          []string // Empty means all messages.
	skip          []int64  // Offsets that the operator has excluded.
	nativeOnly    bool     // Messages that are copies themselves are left out.
	shareBornTime bool     // Messages with different born times may share a batch. See propBornTime.
}

func (u *rules) selects(r *record) bool {
	_, loops := r.origin.in(u.targetCluster)
	loops = loops || r.isBareCopyFrom(u.targetCluster)
	isCopy := len(r.origin) > 0 || r.isBareCopy()
	unwantedCopy := u.nativeOnly && isCopy
	if loops || unwantedCopy || slices.Contains(u.skip, r.offset) {
		return false
	}
	return len(u.tags) == 0 || slices.Contains(u.tags, string(r.props.Lookup(message.PropTags)))
}

// batch is the content of one send. The protocol has one set of header fields for all its items.
type batch struct {
	bornMs                  int64
	sysFlag, reconsumeTimes int32
	items                   []message.BatchItem
	isRepeated              bool // An earlier send of some items may be stored, or still be on its way.
}

// nextBatch converts a prefix of records, whose first must be selected, into at most limit copies.
// It also returns the last converted record, which is nil if the first is damaged or is a bare
// copy. at is the progress before the first. A batch ends before a loss.
func (u *rules) nextBatch(records []record, at checkpoint, limit int) (b batch, last *record) {
	first := &records[0]
	b = batch{bornMs: first.bornMs, sysFlag: first.sysFlag & rocketmq.SenderFlags, reconsumeTimes: first.reconsumeTimes}
	size := 0
	copiedEnd := at.CopiedEnd // The source offset after the last message that has a copy.
	for i := 0; i < len(records) && len(b.items) < limit; i++ {
		r := &records[i]
		// A missing or excluded message is a loss. It must be added to at.loss before the next copy is
		// made, because each copy carries that total.
		followsGap := r.offset != first.offset+int64(i)
		if followsGap || slices.Contains(u.skip, r.offset) {
			break
		}
		if !u.selects(r) {
			continue
		}
		bornTimeFits := r.bornMs == b.bornMs || u.shareBornTime
		headerFits := r.sysFlag&rocketmq.SenderFlags == b.sysFlag && r.reconsumeTimes == b.reconsumeTimes &&
			bornTimeFits
		if r.damaged || r.isBareCopy() || !headerFits {
			break
		}
		copied := r.copy()
		from := hop{queue: u.queue, offset: r.offset, storedMs: r.storedMs, after: copiedEnd, lost: at.loss}
		props := u.properties(r, copied.Properties, b.bornMs, from)
		if len(props) > message.MaxProperties && i == 0 {
			b.sysFlag |= bareFlag(u.queue.cluster)
			b.items = []message.BatchItem{{Flag: copied.Flag, Body: copied.Body, Properties: copied.Properties}}
			return b, r
		}
		size += len(r.body) + len(props)
		alone := props.Lookup(message.PropMultiDispatch) != nil // Java gives a batch's messages to no LMQ.
		mayJoinOthers := size <= maxBatchBytes && !alone
		needsNextBatch := i > 0 && !mayJoinOthers
		if len(props) > message.MaxProperties || needsNextBatch {
			break
		}
		b.items = append(b.items, message.BatchItem{Flag: copied.Flag, Body: copied.Body, Properties: props})
		last = r
		copiedEnd = r.offset + 1
		if alone {
			break
		}
	}
	return b, last
}

// copy returns what the target gets of a message, but for the properties that the mirror adds.
func (r *record) copy() rocketmq.Content {
	copied := rocketmq.Mirror.Of(r.content())
	if r.props.Lookup(message.PropMultiDispatch) != nil {
		dispatched := r.props.Lookup(rocketmq.PropMultiOffsets) != nil
		copied.Properties = rocketmq.TrimProperties(withDispatchedLMQs(copied.Properties, dispatched))
	}
	return copied
}

// properties adds to those of a copy its origin, and what it would otherwise lose.
func (u *rules) properties(r *record, copied message.Props, bornMs int64, from hop) message.Props {
	path := append(slices.Clip(r.origin), from).encode(u.topic, bornMs)
	const separators = 3 // One may be missing before the origin, which has two of its own.
	props := append(make([]byte, 0, len(r.props)+len(propOrigin)+len(path)+separators), copied...)
	if n := len(props); n > 0 && props[n-1] != message.PropSeparator {
		props = append(props, message.PropSeparator)
	}
	madeUpID := r.props[:r.addedBytes] // It is empty unless the message was stored without an id.
	props = append(props, madeUpID...)
	if bornMs != r.bornMs && r.props.Lookup(propBornTime) == nil {
		props = message.AppendProp(props, propBornTime, strconv.FormatInt(r.bornMs, 10))
	}
	return rocketmq.Shorten(message.AppendProp(props, propOrigin, path), message.MaxProperties)
}

// withDispatchedLMQs reduces a message's list to the LMQs that it has entered at the source. Java
// stores any list, and without enableLmq it dispatches to none.
func withDispatchedLMQs(props message.Props, dispatched bool) message.Props {
	names := adminclient.ListedLMQs(string(props.Lookup(message.PropMultiDispatch)))
	props = rocketmq.AppendWithoutQueues(nil, props)
	if !dispatched || len(names) == 0 {
		return props
	}
	return message.AppendProp(props, message.PropMultiDispatch, strings.Join(names, ","))
}

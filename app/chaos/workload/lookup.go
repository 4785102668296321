package workload

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// keyed is a record that the unique key of its message must lead to.
type keyed struct {
	message  *Message
	position int64
}

// LookUp requires a master to find by its key each message that was acknowledged in a period. A held
// message counts from its first delivery, because its topic lacks it before. A delivery can just precede
// the indexing, so the period must end before the master's start or its latest acknowledgement, unless
// the workload has finished. LookUp excuses no loss and no expiry, and returns the number of keys.
func (w *Workload) LookUp(master string, period Span) (int, error) {
	var records []keyed
	w.Inspect(func(h *History) { records = h.keyedIn(period) })
	return len(records), adminclient.UntilFailure(w.running, records, func(ctx context.Context, k keyed) error {
		found, err := w.cfg.Client.QueryMessages(ctx, []adminclient.Broker{{Addr: master}}, adminclient.KeyQuery{
			Topic: k.message.Flow.Topic, Key: k.message.Name(), Type: adminclient.ByUniqueID, End: math.MaxInt64,
		})
		isRecord := func(m *adminclient.Message) bool { return m.Record.PhyOffset() == k.position }
		if err == nil && !slices.ContainsFunc(found, isRecord) {
			err = fmt.Errorf("it leads to position %d in place of %d", found[0].Record.PhyOffset(), k.position)
		}
		if err != nil {
			w.Inspect(func(*History) { err = fmt.Errorf("look up a key at %s: %w: %v", master, err, k.message) })
		}
		return err
	})
}

func (h *History) keyedIn(period Span) (records []keyed) {
	for _, l := range h.FlowLogs {
		for _, m := range l.Messages {
			ack, stored := m.Acknowledgement()
			if l.Kind.Held() {
				if stored = len(m.Deliveries) > 0; stored {
					ack = Send{Request: m.Deliveries[0].Request, Position: m.Deliveries[0].Position}
				}
			}
			if stored && period.Overlaps(Span{ack.End, ack.End}) {
				records = append(records, keyed{m, ack.Position})
			}
		}
	}
	return records
}

package member

import (
	"strconv"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// addressReport is the part of a heartbeat that concerns a floating IP.
type addressReport struct {
	claim       adminext.AddressClaim
	chosenEpoch int32
}

func (a addressReport) appendFields(w *header.Writer) {
	if a.claim != adminext.AddressUnknown {
		w.String(adminext.AddressClaimField, string(a.claim))
	}
	if a.chosenEpoch != 0 {
		w.Int(adminext.ChosenEpochField, int64(a.chosenEpoch))
	}
}

// reportAddress forgets an operator's choice once this host no longer has the address.
func (m *Member) reportAddress() (a addressReport) {
	if c, ok := m.replica.(adminext.AddressClaimant); ok {
		a.claim = c.AddressClaim()
	}
	if a.claim.HasAddress() {
		a.chosenEpoch = m.chosenEpoch.Load()
	} else {
		m.chosenEpoch.Store(0)
	}
	return a
}

// noteChosenEpoch takes an operator's choice from the answer to a heartbeat.
func (m *Member) noteChosenEpoch(r *remoting.Reply) {
	text, ok := r.Ext(adminext.ChosenEpochField)
	if !ok {
		return
	}
	if epoch, err := strconv.ParseInt(text, 10, 32); err == nil && int32(epoch) > m.chosenEpoch.Load() {
		m.chosenEpoch.Store(int32(epoch))
	}
}

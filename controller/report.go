package controller

import (
	"errors"

	"github.com/castor-mq/castor/internal/base/codec"
)

// A Report tells the leader which brokers another controller hears; it is no election.Report. It
// lists every broker, so it has a compact form. That is the byte
// compactReport and the sender's id, and then for each broker its group, id, epoch, log end,
// priority and sickness (0 or 1). Numbers are varints, and strings follow their length.
const compactReport = 1

// sightingBytes is a low estimate of the size of one broker in a compact report.
const sightingBytes = 20

var errBadReport = errors.New("another controller's report is ignored: malformed list of live brokers")

func (r *Report) encodeCompact() []byte {
	b := codec.AppendString(append(make([]byte, 0, 2*sightingBytes*len(r.Alive)), compactReport), r.From)
	for _, s := range r.Alive {
		b = codec.AppendString(b, s.Group)
		sick := int64(1 - healthy(s.Vitals))
		b = codec.AppendInts(b, s.ID, int64(s.Epoch), s.MaxOffset, int64(s.Priority), sick)
	}
	return b
}

// decodeCompact reads the bytes that follow compactReport.
func (r *Report) decodeCompact(b []byte) error {
	d := codec.NewReader(b, errBadReport)
	r.Alive = make([]Sighting, 0, len(b)/sightingBytes)
	r.From = d.Text()
	for d.Len() > 0 {
		r.Alive = append(r.Alive, Sighting{
			Broker{d.Text(), d.Int()}, Vitals{int32(d.Int()), d.Int(), int32(d.Int()), d.Int() != 0},
		})
	}
	return d.Err()
}

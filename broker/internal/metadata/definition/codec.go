package definition

import (
	"errors"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/store/projection/digest"
)

// maxNumber bounds the numbers of an entry, so that no later change can make one overflow.
const maxNumber = 1 << 62

// ErrMalformed is wrapped by the errors about bytes that are no entry.
var ErrMalformed = errors.New("cannot accept a malformed definition of a user, topic or other item that broker " +
	"groups share")

// Append appends the encoding of an entry, which is the same in the log, in checkpoints and between groups.
func Append(dst []byte, id ID, e Entry) []byte {
	dst = codec.AppendInts(dst, int64(id.Kind), e.Of, e.Generation, e.Ms, e.Purged, e.PurgedMs)
	for _, text := range [...]string{id.Name, e.Part, e.Writer, e.Value} {
		dst = codec.AppendString(dst, text)
	}
	return dst
}

// Read reads what Append wrote. The reader keeps any error.
func Read(r *codec.Reader) (id ID, e Entry) {
	id.Kind = Kind(r.UpTo(int64(Member)))
	e.Of = r.UpTo(maxNumber)
	e.Generation = r.UpTo(maxNumber)
	e.Ms = r.UpTo(maxNumber)
	e.Purged = r.UpTo(maxNumber)
	e.PurgedMs = r.Int()
	id.Name = r.Text()
	e.Part = r.Text()
	e.Writer = r.Text()
	e.Value = r.Text()
	r.Require(id.Kind >= User && id.Name != "", "name")
	r.Require(e.Generation > 0 && e.Purged <= e.Generation && (e.Of == 0) == (e.Part == Head), "generation")
	return id, e
}

// hash returns a digest of an entry. It omits PurgedMs, which differs between groups.
func hash(id ID, e Entry) uint64 {
	e.PurgedMs = 0
	return digest.Of(Append(make([]byte, 0, 256), id, e), e.Generation, e.Ms)
}

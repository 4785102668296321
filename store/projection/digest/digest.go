// Package digest compares what the replicas of a group have derived from their log.
//
// Equal logs do not prove equal stores. Checksums notice a file that has changed on its disk, but not one
// that was written with the wrong content, as after a loss that an earlier release or an operator let
// pass. Such a replica would be elected like any other, and would pass its content on to new replicas.
//
// So the master now and then logs a mark. Each replica computes, at that record, a digest of the logical
// content of each part of its store, and the followers exchange those through the master. A replica that
// a majority of its group contradicts replaces its store. Without a majority nothing says who is wrong,
// so the difference is reported and nothing is dropped.
//
// A copy of a store is no witness of its own: a wrong store and a copy of it would outvote the last right
// one. So a replica has a vote only if it has agreed with its whole group since it was last started or
// copied.
//
// Replicas of two releases compare each other during an upgrade. A release that changes how a part's
// digest is computed must therefore give the part a new name.
package digest

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/codec"
)

// Of returns the digest of one row. That of a set of rows is the sum, which does not depend on their order.
func Of(row []byte, numbers ...int64) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(row) // A hash takes every write.
	sum := h.Sum64()
	for _, n := range numbers {
		sum = (sum ^ uint64(n)) * 0x9E3779B97F4A7C15
		sum ^= sum >> 32
	}
	return sum
}

// Report holds the digests of one replica.
type Report struct {
	// Mark is the log offset at which the mark ends, or 0 if the replica has computed none.
	Mark int64
	// Parts holds the digests by name. A part is missing if its digest could not be computed.
	Parts map[string]uint64
	// Votes says that the replica has agreed with all others since it was last started or copied.
	Votes bool
}

// Verdict is the outcome of comparing a replica with others. Its lists hold sorted names of parts.
type Verdict struct {
	// Compared is the number of other replicas that have reported the same mark.
	Compared int
	// Differs holds the parts for which another replica has another digest.
	Differs []string
	// Outvoted holds those of Differs for which a majority of the group votes for another digest.
	Outvoted []string
}

// Judge compares a replica with the other ones of a group that has at least this many replicas.
func Judge(own Report, others []Report, replicas int) (v Verdict) {
	replicas = max(replicas, 1+len(others))
	others = slices.DeleteFunc(slices.Clone(others), func(r Report) bool { return r.Mark != own.Mark || r.Mark == 0 })
	v.Compared = len(others)
	for _, part := range slices.Sorted(maps.Keys(own.Parts)) {
		votes := map[uint64]int{}
		differs := false
		outvoted := false
		for _, r := range others {
			sum, ok := r.Parts[part]
			if !ok || sum == own.Parts[part] {
				continue
			}
			differs = true
			if r.Votes {
				votes[sum]++
				outvoted = outvoted || 2*votes[sum] > replicas
			}
		}
		if differs {
			v.Differs = append(v.Differs, part)
		}
		if outvoted {
			v.Outvoted = append(v.Outvoted, part)
		}
	}
	return v
}

var errMalformed = errors.New("malformed digests (the checksums by which replicas compare their stores)")

// Append encodes reports.
func Append(dst []byte, reports ...Report) []byte {
	for _, r := range reports {
		var votes int64
		if r.Votes {
			votes = 1
		}
		dst = codec.AppendInts(dst, r.Mark, votes, int64(len(r.Parts)))
		for _, part := range slices.Sorted(maps.Keys(r.Parts)) {
			dst = binary.BigEndian.AppendUint64(codec.AppendString(dst, part), r.Parts[part])
		}
	}
	return dst
}

// Decode reverses Append.
func Decode(data []byte) (reports []Report, _ error) {
	in := codec.NewReader(data, errMalformed)
	for in.Len() > 0 && in.Err() == nil {
		r := Report{Mark: in.Int(), Votes: in.Int() != 0, Parts: map[string]uint64{}}
		for range in.Count() {
			part := in.Text()
			if sum := in.Bytes(8); in.Err() == nil {
				r.Parts[part] = binary.BigEndian.Uint64(sum)
			}
		}
		reports = append(reports, r)
	}
	return reports, in.Finish()
}

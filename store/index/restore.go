package index

import "math"

// PutHash is Put for a result of KeyHash. It ignores SetEnabled.
func (x *Index) PutHash(hash int32, phyOffset, storeTimestamp int64) {
	if x.batched == len(x.batch) {
		x.link()
	}
	x.batch[x.batched] = put{hash, phyOffset, storeTimestamp}
	x.batched++
}

// Range returns the log offsets of the first and the last record in the index. An empty index
// returns math.MaxInt64 and -1.
func (x *Index) Range() (first, last int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	first = math.MaxInt64
	last = -1
	for _, f := range x.files {
		if f.hdr.Count > 1 {
			first = min(first, f.hdr.BeginPhy)
			last = f.hdr.EndPhy
		}
	}
	return first, last
}

// Package crc32c computes the CRC-32C of short texts, such as one record, faster than hash/crc32 does.
//
// The processor's instruction must run on three parts of a text at once to reach its speed. hash/crc32
// has two fixed sizes of part, and leaves up to 503 bytes to a single run. Here a part is a third of
// the text, and one multiplication each joins the results.
package crc32c

import "hash/crc32"

var table = crc32.MakeTable(crc32.Castagnoli)

// Update is crc32.Update with the Castagnoli polynomial.
func Update(sum uint32, p []byte) uint32 {
	if accelerated {
		return ^update(^sum, p)
	}
	return crc32.Update(sum, table, p)
}

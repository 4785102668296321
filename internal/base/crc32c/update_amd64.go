package crc32c

import (
	"hash/crc32"

	"golang.org/x/sys/cpu"
)

// maxWords is the longest part, in words of eight bytes.
const maxWords = 256 //nolint:unused // update_amd64.s reads it.

var accelerated = cpu.X86.HasSSE42 && cpu.X86.HasPCLMULQDQ

// shifts[n] is x^(64n-33) modulo the polynomial. Multiplying a register by it and taking the CRC of the
// product has the effect of n further words of zeros.
var shifts = func() (s [2*maxWords + 1]uint32) { //nolint:unused // update_amd64.s reads it.
	var word [8]byte
	s[1] = 1 // The lowest bit stands for x^31.
	for n := 2; n < len(s); n++ {
		s[n] = ^crc32.Update(^s[n-1], table, word[:])
	}
	return s
}()

// update continues a CRC register, which is the inverse of a sum.
//
//go:noescape
func update(register uint32, p []byte) uint32

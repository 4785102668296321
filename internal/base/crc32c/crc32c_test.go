package crc32c

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestEveryLengthHasTheStandardSum(t *testing.T) {
	text := make([]byte, 20_000) // It takes three rounds of the longest parts.
	_, _ = rand.NewChaCha8([32]byte{}).Read(text)
	for n := range len(text) - 8 {
		p, before := text[n%7:][:n], uint32(n)*0x9E3779B9
		if got, want := Update(before, p), crc32.Update(before, table, p); got != want {
			t.Fatalf("%d bytes: got %08x, want %08x", n, got, want)
		}
	}
}

func BenchmarkRecord(b *testing.B) {
	text := make([]byte, 1130)
	b.Run("here", func(b *testing.B) {
		for b.Loop() {
			Update(0, text)
		}
	})
	b.Run("standard", func(b *testing.B) {
		for b.Loop() {
			crc32.Update(0, table, text)
		}
	})
}

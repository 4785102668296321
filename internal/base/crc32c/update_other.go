//go:build !amd64

package crc32c

const accelerated = false

func update(uint32, []byte) uint32 { panic("crc32c: no instruction for this processor") }

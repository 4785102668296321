package message

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/netip"
)

// ErrID is returned by ParseID for a text that is no offset message id.
var ErrID = errors.New("not an offset message id")

// AppendID appends the offset message id: store host and log offset as 32 (IPv4) or 56 (IPv6) upper-case hex digits
// (MessageDecoder.createMessageId).
func AppendID(dst []byte, storeHost netip.AddrPort, phyOffset int64) []byte {
	var raw [28]byte
	b := appendHost(raw[:0], storeHost)
	b = binary.BigEndian.AppendUint64(b, uint64(phyOffset))
	for ; len(b) > 0; b = b[4:] {
		dst = binary.BigEndian.AppendUint64(dst, hexDigits(binary.BigEndian.Uint32(b)))
	}
	return dst
}

// hexDigits returns the eight upper-case digits of a number, the first as the highest byte.
func hexDigits(n uint32) uint64 {
	const eachByte = 0x01010101_01010101
	x := uint64(n)
	x = (x | x<<16) & 0x0000FFFF_0000FFFF
	x = (x | x<<8) & 0x00FF00FF_00FF00FF
	x = (x | x<<4) & (0x0F * eachByte)
	letters := (x + 6*eachByte) >> 4 & eachByte
	return x + '0'*eachByte + letters*('A'-'9'-1)
}

// ParseID reads an offset message id.
func ParseID(id string) (storeHost netip.AddrPort, phyOffset int64, err error) {
	b, err := hex.DecodeString(id)
	if err != nil || len(b) != 16 && len(b) != 28 {
		return netip.AddrPort{}, 0, ErrID
	}
	n := len(b) - 8
	return readHost(b[:n]), int64(binary.BigEndian.Uint64(b[n:])), nil
}

package message

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/castor-mq/castor/internal/base/crc32c"
)

// Apache's format has a checksum for the body only, and no free field. A seal adds one for all
// bytes. It consists of two entries at the start of the property text: a marker and the checksum.
// Neither has a name separator, so RocketMQ's brokers and clients skip them.
//
// Records with and without a seal share a log, and damage must not turn one kind into the other:
//
//   - The seal follows the length of the text. A zeroed sector that reaches it either breaks that
//     length, or leaves a text that begins with a long run of zeros.
//   - A seal with one wrong byte still has an entry without a name separator at its start, which a
//     list of properties does not have.
//   - The marker depends on the record's log offset. If a program that does not know seals moves the
//     record or copies its text, the result is a valid record without a seal.
const (
	sealEntrySize = 8
	sealSize      = 2 * sealEntrySize
	sectorSize    = 512
)

var (
	errSeal = fmt.Errorf("%w: header, topic or properties", ErrCRC)
	errBody = fmt.Errorf("%w: body", ErrCRC)
)

// Seal adds a checksum of the whole record to a prepared draft, which grows
// by 16 bytes. It does nothing if the properties leave no room for that. Prepare undoes it.
func (d *Draft) Seal() {
	if !d.sealed && d.textSize+sealSize <= MaxProperties {
		d.sealed = true
		d.textSize += sealSize
		d.size += sealSize
	}
}

// Sealed reports whether the record has a seal, so that Verify checks every byte of it.
func (v *View) Sealed() bool {
	text := v.text()
	return len(text) >= sealSize && text[sealSize-1] == PropSeparator &&
		binary.LittleEndian.Uint64(text) == sealMarker(v.PhyOffset())
}

// text returns the property text together with the seal.
func (v *View) text() []byte { return v.b[v.propAt+2:] }

// sealEntry returns the bytes of an entry as a little-endian number: seven digits of five bits, and
// the separator. The digits begin at '^', so that no flipped bit makes one a separator.
func sealEntry(value uint32) uint64 {
	x := uint64(value)
	x = x&0xFFFFF | x>>20<<32
	x = x&0x000003FF_000003FF | x&0x000FFC00_000FFC00<<6
	x = x&0x001F001F_001F001F | x&0x03E003E0_03E003E0<<3
	return x + '^'*0x01_0101_0101_0101 + PropSeparator<<56
}

func sealMarker(phyOffset int64) uint64 {
	return sealEntry(uint32(uint64(phyOffset+1) * 0x9E3779B97F4A7C15 >> 32))
}

// sealSum returns the second entry of the seal at textAt. It covers b except itself.
func sealSum(b []byte, textAt int) uint64 {
	sum := crc32c.Update(0, b[:textAt+sealEntrySize])
	return sealEntry(crc32c.Update(sum, b[textAt+sealSize:]))
}

// sealHolds reports whether a sealed record, or its first bytes, match the seal at textAt.
func sealHolds(b []byte, textAt int) bool {
	return binary.LittleEndian.Uint64(b[textAt+sealEntrySize:]) == sealSum(b, textAt)
}

// hadSeal reports whether the text of an unsealed record begins with a damaged seal.
func hadSeal(text []byte, phyOffset int64) bool {
	return resemblesSeal(text, phyOffset) || zeroedSeal(text)
}

// beginsWithoutName reports whether the place of a seal in a text holds no name separator.
func beginsWithoutName(text []byte) bool {
	return len(text) >= sealSize && bytes.IndexByte(text[:sealSize], NameSeparator) < 0
}

// resemblesSeal reports whether at most one of the bytes that Sealed compares is wrong.
func resemblesSeal(text []byte, phyOffset int64) bool {
	if !beginsWithoutName(text) {
		return false
	}
	wrong := 0
	if text[sealSize-1] != PropSeparator {
		wrong++
	}
	for diff := binary.LittleEndian.Uint64(text) ^ sealMarker(phyOffset); diff != 0; diff >>= 8 {
		if byte(diff) != 0 {
			wrong++
		}
	}
	return wrong <= 1
}

// zeroedSeal reports whether a zeroed sector begins at the place of a seal.
func zeroedSeal(text []byte) bool {
	return beginsWithoutName(text) && len(bytes.TrimLeft(text[sealSize-1:min(len(text), sectorSize)], "\x00")) == 0
}

// spoilMarker changes a sender's text that Verify could take for a seal. The changed bytes belong to
// an entry without a name separator, which no reader sees.
func spoilMarker(text []byte, phyOffset int64) {
	// An exact marker counts whatever follows it.
	hasExactMarker := len(text) >= sealEntrySize && binary.LittleEndian.Uint64(text) == sealMarker(phyOffset)
	if hasExactMarker || resemblesSeal(text, phyOffset) {
		copy(text, "--")
	}
}

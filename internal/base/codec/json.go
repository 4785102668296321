package codec

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
)

const checksumKey = `"crc":`

// ErrChecksum means that a JSON object has changed since SealJSON.
var ErrChecksum = errors.New("the broker's JSON state file has a wrong checksum, so it is damaged and cannot be loaded")

// SealJSON returns a compact JSON object with the checksum of its text as a last member. A changed digit
// leaves JSON valid, so a decoder alone does not notice it. Earlier releases ignore the member.
func SealJSON(object []byte) []byte {
	members := bytes.Clone(bytes.TrimSuffix(object, []byte("}")))
	if len(members) > 1 {
		members = append(members, ',')
	}
	return append(members, checksumMember(members)...)
}

// CheckJSON verifies the result of SealJSON. It accepts a text without a checksum, as earlier releases
// write it.
func CheckJSON(text []byte) error {
	at := bytes.LastIndex(text, []byte(checksumKey))
	if at >= 0 && string(bytes.TrimSpace(text[at:])) != checksumMember(text[:at]) {
		return ErrChecksum
	}
	return nil
}

func checksumMember(members []byte) string {
	return fmt.Sprintf("%s%d}", checksumKey, crc32.ChecksumIEEE(members))
}

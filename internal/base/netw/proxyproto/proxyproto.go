// Package proxyproto reads and writes the header of HAProxy's PROXY protocol, which a load balancer
// sends before the client's first byte. It reads versions 1 (text) and 2 (binary) and writes
// version 2.
package proxyproto

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"
)

const (
	// MaxSize limits the bytes after the fixed part of a version 2 header, which may hold
	// certificates.
	MaxSize = 4096
	// Signature starts a version 2 header.
	Signature = "\r\n\r\n\x00\r\nQUIT\n"
	// AdvisoryTag asks a server that does not trust the sender to ignore the header, instead of
	// closing the connection.
	AdvisoryTag = "castor-advisory"

	maxV1Size  = 107  // including the line end
	tagType    = 0xE0 // the first TLV type that is reserved for applications
	macType    = 0xE1
	directType = 0xE2
)

var errHeader = errors.New("bad PROXY header")

// Header is the content of a PROXY header.
type Header struct {
	Source netip.AddrPort // the client; zero for LOCAL, UNKNOWN and UNIX headers
	Tag    string         // the value of TLV 0xE0, if present
	MAC    string         // the value of TLV 0xE1, if present
	// IsDirect is TLV 0xE2, with which a port keeper passes on handoff.State.IsDirect.
	IsDirect bool
}

// Starts reports whether a stream with this first byte starts with a header.
func Starts(first byte) bool { return first == 'P' || first == Signature[0] }

// Read consumes one header.
func Read(r *bufio.Reader) (Header, error) {
	first, err := r.Peek(1)
	if err != nil {
		return Header{}, err
	}
	if first[0] == Signature[0] {
		return readV2(r)
	}
	line := make([]byte, 0, maxV1Size)
	for len(line) < maxV1Size && !bytes.HasSuffix(line, []byte("\r\n")) {
		b, err := r.ReadByte()
		if err != nil {
			return Header{}, err
		}
		line = append(line, b)
	}
	source, err := parseV1(line)
	return Header{Source: source}, err
}

// Bytes encodes the header in version 2, with an unspecified destination.
func (h Header) Bytes() []byte {
	command := byte(0x20)
	family := byte(0)
	var rest []byte
	if h.Source.IsValid() {
		rest = h.Source.Addr().Unmap().AsSlice()
		if command, family = 0x21, 0x11; len(rest) == 16 {
			family = 0x21
		}
		rest = append(rest, make([]byte, len(rest))...)
		rest = append(binary.BigEndian.AppendUint16(rest, h.Source.Port()), 0, 0)
	}
	if h.Tag != "" {
		rest = append(binary.BigEndian.AppendUint16(append(rest, tagType), uint16(len(h.Tag))), h.Tag...)
	}
	if h.MAC != "" {
		rest = append(binary.BigEndian.AppendUint16(append(rest, macType), uint16(len(h.MAC))), h.MAC...)
	}
	if h.IsDirect {
		rest = append(rest, directType, 0, 1, 1)
	}
	head := append([]byte(Signature), command, family)
	return append(binary.BigEndian.AppendUint16(head, uint16(len(rest))), rest...)
}

// parseV1 parses "PROXY TCP4 <source> <destination> <source port> <destination port>\r\n".
func parseV1(line []byte) (netip.AddrPort, error) {
	text, whole := strings.CutSuffix(string(line), "\r\n")
	part := strings.Split(text, " ")
	if !whole || len(part) < 2 || part[0] != "PROXY" {
		return netip.AddrPort{}, errHeader
	}
	if part[1] == "UNKNOWN" {
		return netip.AddrPort{}, nil
	}
	isTCP := part[1] == "TCP4" || part[1] == "TCP6"
	if len(part) != 6 || !isTCP {
		return netip.AddrPort{}, errHeader
	}
	ip, err := netip.ParseAddr(part[2])
	if err != nil || ip.Zone() != "" || ip.Is4() != (part[1] == "TCP4") {
		return netip.AddrPort{}, fmt.Errorf("%w: source %q", errHeader, part[2])
	}
	port, err := strconv.ParseUint(part[4], 10, 16)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%w: source port %q", errHeader, part[4])
	}
	return netip.AddrPortFrom(ip, uint16(port)), nil
}

// readV2 reads the signature, version and command, family and length, then the addresses and TLVs.
func readV2(r *bufio.Reader) (Header, error) {
	var head [16]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return Header{}, err
	}
	n := int(binary.BigEndian.Uint16(head[14:]))
	if string(head[:12]) != Signature || head[12]>>4 != 2 || n > MaxSize {
		return Header{}, errHeader
	}
	rest := make([]byte, n)
	if _, err := io.ReadFull(r, rest); err != nil {
		return Header{}, err
	}
	size := 0
	switch head[13] >> 4 {
	case 0:
		return Header{Tag: findTLV(rest, tagType)}, nil
	case 1:
		size = 4
	case 2:
		size = 16
	}
	if local := head[12]&15 == 0; local || size == 0 {
		return Header{}, nil
	}
	if n < 2*size+4 {
		return Header{}, fmt.Errorf("%w: %d bytes of addresses", errHeader, n)
	}
	ip, _ := netip.AddrFromSlice(rest[:size])
	source := netip.AddrPortFrom(ip, binary.BigEndian.Uint16(rest[2*size:]))
	tlvs := rest[2*size+4:]
	return Header{
		Source: source, Tag: findTLV(tlvs, tagType), MAC: findTLV(tlvs, macType),
		IsDirect: findTLV(tlvs, directType) != "",
	}, nil
}

func findTLV(tlvs []byte, kind byte) string {
	for len(tlvs) >= 3 {
		end := 3 + int(binary.BigEndian.Uint16(tlvs[1:]))
		if end > len(tlvs) {
			break
		}
		if tlvs[0] == kind {
			return string(tlvs[3:end])
		}
		tlvs = tlvs[end:]
	}
	return ""
}

package rocketmq

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/castor-mq/castor/message"
)

// Mark is the content of a record's prepared transaction offset. It lets a projection derive the
// progress of a service from that record alone. Clients cannot set it, and copies do not inherit it.
// The zero Mark is that of an ordinary record, and also of the commit of the transaction at offset 0.
type Mark struct {
	Kind  MarkKind
	Value int64
}

// MarkKind names the service that has marked a record.
type MarkKind uint8

// The ranges are stored format, and must not overlap.
const (
	// MarkTransaction is stored from 0 to 2^62-1. Its value names a transaction.
	MarkTransaction MarkKind = iota
	// MarkDedup is stored from 2^62 on. Its value is that of DedupValue. It replaces MarkTimer.
	MarkDedup
	// MarkPopRetry is stored as -1. It proves that the broker wrote the record's PropPopOrigin.
	MarkPopRetry
	// MarkDelay and the next three kinds are stored below -1, and told apart by two bits. The value is
	// the log offset of the record that this one replaces, or NoOrigin.
	MarkDelay
	// MarkTimer is the second of those kinds.
	MarkTimer
	// MarkHandover is the third. In a message that was taken from a retiring group, the value is its
	// number in that group's outbox. There it replaces MarkTimer.
	MarkHandover
	// MarkOrigin is the fourth, and is free for all further kinds of message. They can share it, because
	// a log offset names one record, and each projection knows its own.
	MarkOrigin
	// MarkKinds counts the kinds.
	MarkKinds
)

const (
	// NoOrigin is the value of a mark whose record replaces no other.
	NoOrigin = -1

	dedupBit = 1 << 62
)

// dedupSecondsBits is the width of the window in a MarkDedup. As many bits above it name the sender.
const dedupSecondsBits = 31

// DedupValue returns the value of a MarkDedup. A user, which needs format level 8, is named by a
// part of its digest. Users do not choose their names, so they cannot aim at another's.
func DedupValue(windowSeconds int64, user string) int64 {
	if user == "" {
		return windowSeconds
	}
	sum := sha256.Sum256([]byte(user))
	sender := max(binary.BigEndian.Uint32(sum[:])>>1, 1)
	return int64(sender)<<dedupSecondsBits | windowSeconds
}

// SplitDedupValue returns the parts of a DedupValue. The sender is 0 if there was no user.
func SplitDedupValue(value int64) (windowSeconds int64, sender uint32) {
	return value & (1<<dedupSecondsBits - 1), uint32(value >> dedupSecondsBits)
}

// Encode returns the stored form of m.
func (m Mark) Encode() int64 {
	switch m.Kind {
	case MarkTransaction:
		return m.Value
	case MarkDedup:
		return dedupBit + m.Value
	case MarkPopRetry:
		return -1
	}
	return -2 - ((m.Value+1)<<2 | int64(m.Kind-MarkDelay))
}

// DecodeMark is the inverse of Encode.
func DecodeMark(stored int64) Mark {
	switch {
	case stored >= dedupBit:
		return Mark{MarkDedup, stored - dedupBit}
	case stored >= 0:
		return Mark{MarkTransaction, stored}
	case stored == -1:
		return Mark{Kind: MarkPopRetry}
	}
	origin := -2 - stored
	return Mark{MarkDelay + MarkKind(origin&3), origin>>2 - 1}
}

// MarkOf returns the mark of a record.
func MarkOf(v *message.View) Mark { return DecodeMark(v.PreparedOffset()) }

// MarkOfDraft returns the mark of a record that is about to be appended.
func MarkOfDraft(d *message.Draft) Mark { return DecodeMark(d.PreparedOffset) }

// Set gives a draft a mark of this kind.
func (k MarkKind) Set(d *message.Draft, value int64) { d.PreparedOffset = Mark{k, value}.Encode() }

// In returns the value of a record's mark, and reports whether the mark is of this kind.
func (k MarkKind) In(v *message.View) (value int64, ok bool) {
	m := MarkOf(v)
	return m.Value, m.Kind == k
}

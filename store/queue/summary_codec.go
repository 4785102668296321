package queue

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// The format is described in docs/internals/format/consumequeue.md.
const (
	summaryMagic = "CSQ2"
	// partialSummaryMagic marks the second part of a summary.
	partialSummaryMagic = "CSQR"
	// oldSummaryMagic marks a summary without the synced offset and the checksums.
	oldSummaryMagic   = "CSQ1"
	summaryHeaderSize = len(summaryMagic) + len(SummaryFile{}.Token)
	sumsFieldsSize    = 8 + 4
	topicFieldsSize   = 8 + 4 // After the name.
	queueSummarySize  = 4 + 3*8 + UnitSize
)

var (
	errSummaryDamaged = errors.New("castor.queues, the summary of the offsets of all consume queues, " +
		"is damaged or has an unknown format")
	errSummaryStale = errors.New("castor.queues is outdated: the store has changed since it was written")
)

// summary is the content of the file. See SummaryFile.
type summary struct {
	token  [32]byte
	synced int64
	topics []topicSummary
	// partial marks the second part, in which a topic without queues is one that is no longer listed.
	partial bool
}

// topicSummary lists the queues of a topic, by ascending id.
type topicSummary struct {
	name   string
	stamp  uint64 // See Set.stamp.
	queues []queueSummary
}

// queueSummary holds the fields of a Queue that are otherwise read from its files.
type queueSummary struct {
	ID                 int32
	Min, Max, FirstPhy int64
	Last               Unit
	sums               blockSums
}

func (e queueSummary) valid() bool {
	return e.ID >= 0 && e.ID < MaxQueueID && e.Min >= 0 && e.Min <= e.Max && e.Max > 0 && e.Max <= maxOffset &&
		e.Last.Size > 0 && !e.Last.Filler()
}

// encode leaves out topics without queues, unless the summary is partial.
func (s summary) encode() []byte {
	be := binary.BigEndian
	magic := summaryMagic
	if s.partial {
		magic = partialSummaryMagic
	}
	size := summaryHeaderSize // It is an estimate, with one checksum for each queue.
	for _, t := range s.topics {
		size += 1 + len(t.name) + topicFieldsSize + len(t.queues)*(queueSummarySize+sumsFieldsSize+crc32.Size)
	}
	b := append(make([]byte, 0, size+size/8), magic...)
	b = be.AppendUint64(append(b, s.token[:]...), uint64(s.synced))
	for _, t := range s.topics {
		if len(t.queues) == 0 && !s.partial {
			continue
		}
		b = append(append(b, byte(len(t.name))), t.name...)
		b = be.AppendUint32(be.AppendUint64(b, t.stamp), uint32(len(t.queues)))
		for _, e := range t.queues {
			b = be.AppendUint64(be.AppendUint32(b, uint32(e.ID)), uint64(e.Min))
			b = appendUnit(be.AppendUint64(be.AppendUint64(b, uint64(e.Max)), uint64(e.FirstPhy)), e.Last)
			b = be.AppendUint32(be.AppendUint64(b, uint64(e.sums.first)), uint32(len(e.sums.sums)))
			for _, sum := range e.sums.sums {
				b = be.AppendUint32(b, sum)
			}
		}
	}
	return be.AppendUint32(b, crc32.ChecksumIEEE(b))
}

func decodeSummary(b []byte) (s summary, err error) {
	end := len(b) - crc32.Size
	if end < summaryHeaderSize || crc32.ChecksumIEEE(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return summary{}, errSummaryDamaged
	}
	magic := string(b[:len(summaryMagic)])
	s.token = [32]byte(b[len(summaryMagic):])
	b = b[summaryHeaderSize:end]
	s.partial = magic == partialSummaryMagic
	hasSums := magic == summaryMagic || s.partial
	if hasSums && len(b) >= 8 {
		s.synced = int64(binary.BigEndian.Uint64(b))
		b = b[8:]
	} else if magic != oldSummaryMagic {
		return summary{}, errSummaryDamaged
	}
	for len(b) > 0 {
		t, rest, ok := decodeTopic(b, hasSums)
		wronglyEmpty := len(t.queues) == 0 && !s.partial
		outOfOrder := len(s.topics) > 0 && t.name <= s.topics[len(s.topics)-1].name
		if !ok || wronglyEmpty || outOfOrder {
			return summary{}, errSummaryDamaged
		}
		s.topics = append(s.topics, t)
		b = rest
	}
	return s, nil
}

func decodeTopic(b []byte, hasSums bool) (t topicSummary, rest []byte, ok bool) {
	be := binary.BigEndian
	nameEnd := 1 + int(b[0])
	if len(b) < nameEnd+topicFieldsSize {
		return t, nil, false
	}
	t.name = string(b[1:nameEnd])
	t.stamp = be.Uint64(b[nameEnd:])
	count := int64(be.Uint32(b[nameEnd+8:]))
	b = b[nameEnd+topicFieldsSize:]
	if !validName(t.name) || count*queueSummarySize > int64(len(b)) {
		return t, nil, false
	}
	t.queues = make([]queueSummary, count)
	for i := range t.queues {
		t.queues[i], b, ok = decodeQueue(b, hasSums)
		outOfOrder := i > 0 && t.queues[i].ID <= t.queues[i-1].ID
		if !ok || outOfOrder {
			return t, nil, false
		}
	}
	return t, b, true
}

func decodeQueue(b []byte, hasSums bool) (e queueSummary, rest []byte, ok bool) {
	be := binary.BigEndian
	fixedSize := queueSummarySize
	if hasSums {
		fixedSize += sumsFieldsSize
	}
	if len(b) < fixedSize {
		return e, nil, false
	}
	e.ID = int32(be.Uint32(b))
	e.Min = int64(be.Uint64(b[4:]))
	e.Max = int64(be.Uint64(b[12:]))
	e.FirstPhy = int64(be.Uint64(b[20:]))
	e.Last = readUnit(b[28:])
	b = b[queueSummarySize:]
	if !hasSums {
		return e, b, e.valid()
	}
	first := int64(be.Uint64(b))
	count := int64(be.Uint32(b[8:]))
	b = b[sumsFieldsSize:]
	if first < 0 || first > e.Max || count*crc32.Size > int64(len(b)) {
		return e, nil, false
	}
	e.sums = blockSums{first, make([]uint32, count)}
	for i := range e.sums.sums {
		e.sums.sums[i] = be.Uint32(b)
		b = b[crc32.Size:]
	}
	return e, b, e.valid()
}

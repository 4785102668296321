package inspect

import (
	"errors"
	"slices"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/cold"
)

// Limits of one query by key.
const (
	maxQueryReads = 4096 // records read, including hash collisions
	MaxQueryBytes = 8 << 20
)

// KeyQuery selects the messages of a topic by key and store time.
type KeyQuery struct {
	Topic, Key     string
	BeginMs, EndMs int64
	// Limit is the maximum number of messages. Zero or less selects defaultQueryMaxNum.
	Limit int32
	// ByTag makes Key a tag. Cold storage has no index of tags.
	ByTag bool
	// MayRead, which may be nil, tells the messages of the topic that the caller may see.
	MayRead func(message.Props) bool
}

// FindByKey returns the newest matching records, oldest first, and whether a limit has ended the
// search. It returns an error if cold storage as a whole is unavailable, and otherwise only if it has
// found none. The index holds only hashes and seconds, so each record is checked against the query.
func (s *Service) FindByKey(q KeyQuery) (records [][]byte, cutShort bool, err error) {
	if s.Index == nil {
		return nil, false, nil
	}
	cfg := s.Config()
	if q.Limit <= 0 {
		q.Limit = cfg.DefaultQueryMaxNum
	}
	limit := int(min(q.Limit, cfg.MaxMsgsNumBatch))
	var size, reads int
	var readErr, damage error
	indexed := q.Topic
	if q.ByTag {
		indexed += rocketmq.TagIndexSuffix
	}
	err = s.Store.QueryKey(indexed, q.Key, maxQueryReads, q.BeginMs, q.EndMs, func(phy int64) bool {
		reads++
		var v message.View
		var found bool
		found, readErr = s.Journal.ReadMessage(phy, true, &v)
		coldStorageIsDown := errors.Is(readErr, store.ErrColdUnavailable) && !errors.Is(readErr, cold.ErrBadObject)
		if readErr != nil && !coldStorageIsDown {
			damage = readErr
			readErr = nil
		}
		if !found || !q.matches(&v) {
			return readErr == nil
		}
		size += v.Size()
		if size > MaxQueryBytes && len(records) > 0 {
			return false
		}
		records = append(records, v.Bytes())
		return len(records) < limit
	})
	if len(records) == 0 || readErr != nil || errors.Is(cold.IgnoreBadObject(err), store.ErrColdUnavailable) {
		return nil, false, errors.Join(readErr, err, damage)
	}
	slices.Reverse(records)
	cutShort = len(records) >= limit || size > MaxQueryBytes || reads >= maxQueryReads
	return records, cutShort, nil
}

func (q *KeyQuery) matches(v *message.View) bool {
	if at := v.StoreTimestamp(); at < q.BeginMs || at > q.EndMs || string(v.Topic()) != q.Topic {
		return false
	}
	props := v.Properties()
	if q.MayRead != nil && !q.MayRead(props) {
		return false
	}
	if q.ByTag {
		return string(props.Lookup(message.PropTags)) == q.Key
	}
	found := string(props.Lookup(message.PropUniqueKey)) == q.Key
	message.EachKey(props.Lookup(message.PropKeys), func(key []byte) { found = found || string(key) == q.Key })
	return found
}

// MessageAt returns the record of the message at a CommitLog offset that a client has named.
func (s *Service) MessageAt(asker limits.Owner, phy int64) ([]byte, error) {
	var v message.View
	if found, err := s.Journal.ReadNamed(asker, phy, true, &v); err != nil {
		return nil, err
	} else if !found {
		return nil, code.New(code.SystemError, "can not find message by the offset, %d", phy)
	}
	return v.Bytes(), nil
}

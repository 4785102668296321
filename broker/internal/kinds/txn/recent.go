package txn

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/castor-mq/castor/internal/base/codec"
)

// recentCommits is the number of commits after which a delayed attempt is still recognized.
const recentCommits = 1 << 16

// unknownTopic stands for the topic of a commit from a checkpoint below format level 4.
const unknownTopic = 0

// commit is a send that was committed.
type commit struct {
	fingerprint fingerprint
	topic       uint32 // the result of hashTopic, or unknownTopic
}

func hashTopic(name string) uint32 { return max(crc32.ChecksumIEEE([]byte(name)), unknownTopic+1) }

// commits remembers the last recentCommits commits. The zero value is empty.
type commits struct {
	list []commit // oldest first
	set  map[fingerprint]struct{}
	// savesTopics is set by a commit with a seal. That proves format level 4, below which checkpoints
	// must stay readable by earlier releases.
	savesTopics bool
}

func (c *commits) has(p fingerprint) bool {
	_, ok := c.set[p]
	return ok
}

func (c *commits) add(next commit) {
	if c.has(next.fingerprint) {
		return
	}
	if c.set == nil {
		c.set = map[fingerprint]struct{}{}
	}
	if len(c.list) == recentCommits {
		delete(c.set, c.list[0].fingerprint)
		c.list = c.list[1:]
	}
	c.list = append(c.list, next)
	c.set[next.fingerprint] = struct{}{}
}

// forget drops the commits that may be a topic's, and reports whether there were any.
func (c *commits) forget(topic string) bool {
	hash := hashTopic(topic)
	before := len(c.list)
	c.list = slices.DeleteFunc(c.list, func(old commit) bool {
		if old.topic != hash && old.topic != unknownTopic {
			return false
		}
		delete(c.set, old.fingerprint)
		return true
	})
	c.savesTopics = c.savesTopics && len(c.list) > 0 // An empty table has no checkpoint that could say so.
	return len(c.list) < before
}

func (c *commits) encode(dst []byte) []byte {
	dst = binary.AppendVarint(dst, int64(len(c.list)))
	for _, old := range c.list {
		dst = append(dst, old.fingerprint[:]...)
		if c.savesTopics {
			dst = binary.BigEndian.AppendUint32(dst, old.topic)
		}
	}
	return dst
}

func (c *commits) decode(r *codec.Reader) {
	for n := r.Int(); n > 0 && r.Err() == nil; n-- {
		next := commit{fingerprint: readFingerprint(r)}
		if c.savesTopics {
			var topic [4]byte
			copy(topic[:], r.Bytes(uint64(len(topic))))
			next.topic = binary.BigEndian.Uint32(topic[:])
		}
		c.add(next)
	}
}

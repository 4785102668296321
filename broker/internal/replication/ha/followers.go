package ha

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// followersFile holds the ids of the followers of a master with a fixed role, one on each line.
const followersFile = "castor.slaves"

// stillAttached is the entry of a follower that was attached at the last observation.
const stillAttached = math.MaxInt64

// followers holds, by broker id, the slaves that may have records which are not on the master's disk,
// and the offset after which they have none. After a power loss the master waits for each of them,
// whatever its keys and the name servers say.
type followers map[int64]int64

// observe returns the state after a look at the attached slaves and the log. A slave that has left is
// kept until everything that it could have copied is durable.
func (f followers) observe(attached []int64, end, flushed int64) followers {
	next := followers{}
	for id, upTo := range f {
		if flushed < upTo {
			next[id] = min(upTo, end)
		}
	}
	for _, id := range attached {
		next[id] = stillAttached
	}
	return next
}

func (f followers) encode() (text []byte) {
	for _, id := range slices.Sorted(maps.Keys(f)) {
		text = fmt.Appendln(text, id)
	}
	return text
}

func (m *Master) followersPath() string {
	return filepath.Join(m.cfg.Conf().StorePathRootDir, followersFile)
}

// savedFollowers reads the file. It returns nil if no slave has ever attached.
func (m *Master) savedFollowers() (followers, error) {
	text, err := m.cfg.FS.ReadFile(m.followersPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	f := followers{}
	for _, field := range strings.Fields(string(text)) {
		id, err := strconv.ParseUint(field, 10, 63)
		if err != nil {
			return nil, fmt.Errorf("%s does not hold ids of slaves; correct or remove it: %w", m.followersPath(), err)
		}
		f[int64(id)] = stillAttached
	}
	return f, nil
}

// noteFollowers observes the slaves and saves a change. After a failure the next call tries again.
func (m *Master) noteFollowers() error {
	log := m.cfg.Store.Log
	next := m.followers.observe(slices.Collect(maps.Keys(m.node.Status().Acked)), log.Appended(), log.Flushed())
	if text := next.encode(); !slices.Equal(text, m.followers.encode()) {
		if err := m.cfg.FS.WriteFileAtomic(m.followersPath(), text); err != nil {
			return err
		}
	}
	m.followers = next
	return nil
}

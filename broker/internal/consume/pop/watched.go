package pop

import (
	"hash/maphash"
	"sync/atomic"
)

// watchedSlots keeps needless locking rare while pops wait on up to a few hundred topics.
const watchedSlots = 4096

var watchedSeed = maphash.MakeSeed()

// watchedTopics tells dispatch, without State.mu, that no pop waits for a topic. It counts the
// watched topics by the hash of their names, so it may also report one that is not watched.
//
// A pop is counted before it looks once more for messages, so no wake-up is lost (see delivery.Table).
type watchedTopics [watchedSlots]atomic.Int32

func (w *watchedTopics) add(topic string, n int32) {
	w[maphash.String(watchedSeed, topic)%watchedSlots].Add(n)
}

func (w *watchedTopics) mayHave(topic []byte) bool {
	return w[maphash.Bytes(watchedSeed, topic)%watchedSlots].Load() > 0
}

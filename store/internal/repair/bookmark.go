package repair

import (
	"encoding/json"
	"sync"
	"time"
)

const (
	bookmarkFile = "castor.scrub"
	// bookmarkInterval is the most that a restart makes a check repeat. A shorter check writes no file.
	bookmarkInterval = 5 * time.Minute
)

// Bookmark says where the daily checks of the log, the queues and the index go on. Each field is zero between
// two passes. A wrong one only puts off a part of one pass.
type Bookmark struct {
	Segment  int64  `json:"segment,omitempty"`
	Topic    string `json:"topic,omitempty"`
	IndexPhy int64  `json:"indexPhy,omitempty"`
}

type bookmarks struct {
	mu             sync.Mutex
	present, saved Bookmark
	savedAt        time.Time // It is zero until the file has been read.
}

// Bookmark lets a function read or move the bookmark, and saves that now and then.
func (r *Repairer) Bookmark(use func(*Bookmark)) {
	b := &r.bookmarks
	b.mu.Lock()
	defer b.mu.Unlock()
	now := r.Clock.Now()
	if b.savedAt.IsZero() {
		if data, err := r.ReadFile(bookmarkFile); err != nil || json.Unmarshal(data, &b.saved) != nil {
			b.saved = Bookmark{}
		}
		b.present = b.saved
		b.savedAt = now
	}
	use(&b.present)
	if b.present == b.saved {
		b.savedAt = now
	} else if now.Sub(b.savedAt) >= bookmarkInterval {
		data, _ := json.Marshal(b.present) // It holds only a text and numbers.
		if r.FS.WriteFileAtomic(r.Path(bookmarkFile), data) == nil {
			b.saved = b.present
		}
		b.savedAt = now
	}
}

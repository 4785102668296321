// Package format numbers the generations of Castor's stored and replicated formats.
//
// A store, a replica group and a controller quorum each have a level, which never falls. It says
// which records may be written. A server serves only at Oldest or at Current, so only what is newer
// than Oldest has a guard in the code.
//
// Data of a lower level is recovered at that level, and then rises to Oldest by itself. A process that
// supports no more than such a level is no peer. Data rises from Oldest to Current when the operator
// finishes the upgrade, and until then every process can return to the latest release. New data, and
// a store that Apache RocketMQ has written last, starts at Current.
package format

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Level is a generation of the formats. The zero value means unknown.
type Level uint8

const (
	// Level1 is the first release. Its processes and files do not state a level.
	Level1 Level = 1
	// Level2 covers all record kinds, state kinds and snapshot sections that Level1 lacks.
	Level2 Level = 2
	// Level3 covers the election rule of package election, and the ids of groups and stores.
	Level3 Level = 3
	// Level4 covers the seals of records, the logged offset of expiry, marks with their digests, and the
	// definitions that broker groups share.
	Level4 Level = 4
	// Level5 covers what is kept of deletions and its restoration, and the identity of a cluster.
	Level5 Level = 5
	// Level6 covers the subscriptions of consumer groups, a follower's report of an arriving frame,
	// and the pods of replicas.
	Level6 Level = 6
	// Level7 covers the grace of changes, the named readers of a topic, and the end of a subscription.
	Level7 Level = 7
	// Level8 is the level of this release.
	Level8 Level = 8

	// Oldest is the lowest level at which a server serves. It is that of the latest release.
	Oldest = Level7
	// Current is the highest level that this binary supports.
	Current = Level8
)

var (
	// ErrUnfinished describes a cluster that is still at Oldest.
	ErrUnfinished = errors.New(
		"new features are off until you upgrade every server, and then run castor upgrade finish")
	// ErrUnsupported is wrapped when data has a level that a binary cannot read.
	ErrUnsupported = errors.New("cannot use a message store, backup or controller state of unsupported format level")
	// ErrOldPeer is wrapped when another server is below Oldest.
	ErrOldPeer = errors.New("stop all servers of the cluster, install the new release on each, and start them")
)

// Parse reads a decimal level. It accepts levels above Current.
func Parse(text string) (Level, error) {
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%.40q is not a format level (a number from 1 to 255)", text)
	}
	return Level(n), nil
}

// Check returns an error that wraps ErrUnsupported if this binary cannot read data of level l.
func (l Level) Check() error {
	if l > Current {
		return fmt.Errorf("%w %d: this release of Castor supports levels up to %d; run a newer release",
			ErrUnsupported, l, Current)
	}
	return nil
}

// CheckPeer returns an error that wraps ErrOldPeer if the named server, which cannot go beyond
// level l, is too old to work with this binary. The first release states no level.
func (l Level) CheckPeer(name string) error {
	if l < Oldest {
		return fmt.Errorf("%s has format level %d, and an upgrade under load needs level %d: %w",
			name, max(l, Level1), Oldest, ErrOldPeer)
	}
	return nil
}

// Range holds the levels at which a process can work: from the level of its data to the highest
// level that its binary supports.
type Range struct{ Min, Max Level }

// String returns the range in the form that ParseRange reads, such as "1-2".
func (r Range) String() string { return fmt.Sprintf("%d-%d", r.Min, r.Max) }

// ParseRange reads a range. The empty text stands for a process of Level1, which sends none.
func ParseRange(text string) (Range, error) {
	if text == "" {
		return Range{Level1, Level1}, nil
	}
	from, to, _ := strings.Cut(text, "-")
	low, lowErr := Parse(from)
	high, highErr := Parse(to)
	if lowErr != nil || highErr != nil || low > high {
		return Range{}, fmt.Errorf("%.40q is not a range of format levels (versions of stored data), such as 1-5", text)
	}
	return Range{low, high}, nil
}

package layout

import (
	"errors"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/format"
)

// levelFile holds the store's format level as a decimal number. A store without it is at level 1.
const levelFile = "castor.level"

// Level returns the highest format level of which the store may hold data.
func (d *Dir) Level() format.Level { return format.Level(d.level.Load()) }

// RaiseLevel durably records that the store may hold data of the given level.
func (d *Dir) RaiseLevel(level format.Level) error {
	if level <= d.Level() {
		return nil
	}
	if err := level.Check(); err != nil {
		return err
	}
	d.raising.Lock()
	defer d.raising.Unlock()
	if level <= d.Level() {
		return nil
	}
	if err := d.writeLevel(level); err != nil {
		return fmt.Errorf("raise the store to format level %d: %w", level, err)
	}
	d.level.Store(uint32(level))
	d.Logger.Info("store format level raised", zap.Uint8("formatLevel", uint8(level)))
	return nil
}

// LoadLevel reads the level, and fails if this binary does not know it. It must run before any file
// is changed, and changes none.
//
// The checkpoint has a copy of the level, or 0. The level never falls, so a file that states a lower one
// or none is lost, outdated or damaged, and the copy counts. Recovery would otherwise take the store
// for an older one, and expect less of its files.
func (d *Dir) LoadLevel(copied format.Level) error {
	level, err := d.readLevel()
	if errors.Is(err, tablefile.ErrDamaged) && copied >= format.Level1 {
		level = 0
		err = nil
	}
	if err == nil {
		err = max(level, copied).Check()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", d.Path(levelFile), err)
	}
	d.level.Store(uint32(max(level, copied)))
	d.levelLost = level < copied
	return nil
}

func (d *Dir) readLevel() (format.Level, error) {
	text, err := d.ReadFile(levelFile)
	if err != nil {
		return format.Level1, IgnoreMissing(err)
	}
	level, err := format.Parse(strings.TrimSpace(string(text)))
	if err != nil {
		return format.Level1, tablefile.Damage{Cause: err}
	}
	return level, nil
}

// RestoreLevel writes the file anew if LoadLevel has taken the copy.
func (d *Dir) RestoreLevel() error {
	if !d.levelLost {
		return nil
	}
	d.Logger.Warn("the file with the store's format level was lost or damaged, and is restored from the checkpoint",
		zap.String("file", d.Path(levelFile)))
	return d.writeLevel(d.Level())
}

// writeLevel may draw on the reserve, because an older store cannot start without a new level.
func (d *Dir) writeLevel(level format.Level) error {
	return d.ReserveFS().WriteFileAtomic(d.Path(levelFile), fmt.Appendf(nil, "%d\n", level))
}

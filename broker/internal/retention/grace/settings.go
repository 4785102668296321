package grace

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/codec"
)

const fileName, formerFileName = "castor.grace", "castor.retention"

// file is what one replica knows beside the log.
type file struct {
	// Settings holds the values that the replica has seen last.
	Settings map[string]string `json:"settings"`
	Changes  []Change          `json:"changes"`
}

// Load reads the file. It must precede the other methods.
func (b *Service) Load() {
	err := b.readFile(fileName, &b.local)
	if errors.Is(err, fs.ErrNotExist) {
		b.local.Settings, err = b.readFormerFile()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.Log.Warn("cannot read the former retention, so the present one applies at once", zap.Error(err))
	}
	if b.local.Settings == nil {
		b.local.Settings = map[string]string{}
	}
	b.own.Store(new(slices.Clone(b.local.Changes)))
}

func (b *Service) readFile(name string, into any) error {
	data, err := b.FS.ReadFile(filepath.Join(b.Dir, name))
	if err != nil {
		return err
	}
	if codec.CheckJSON(data) != nil || json.Unmarshal(data, into) != nil {
		return fmt.Errorf("%s is damaged", name)
	}
	return nil
}

// readFormerFile returns the settings that a release of format level 6 has accepted.
func (b *Service) readFormerFile() (map[string]string, error) {
	var f struct {
		KeepNs                      time.Duration
		Hours, MaxUsed, CleanForced int
		Force                       bool
	}
	if err := b.readFile(formerFileName, &f); err != nil {
		return nil, err
	}
	var hours []string
	for hour := range 24 {
		if f.Hours>>hour&1 != 0 {
			hours = append(hours, strconv.Itoa(hour))
		}
	}
	return map[string]string{
		"fileReservedTime": strconv.Itoa(int(f.KeepNs / time.Hour)), "deleteWhen": strings.Join(hours, ";"),
		"diskMaxUsedSpaceRatio": strconv.Itoa(f.MaxUsed), "diskSpaceCleanForciblyRatio": strconv.Itoa(f.CleanForced),
		"cleanFileForciblyEnable": strconv.FormatBool(f.Force),
	}, nil
}

// saveLocked leaves a failure to the next sweep. An outdated file changes only the grace after a restart.
func (b *Service) saveLocked() {
	b.own.Store(new(slices.Clone(b.local.Changes)))
	if b.isDirty {
		data, _ := json.Marshal(b.local) // It holds only texts and numbers.
		b.isDirty = b.FS.WriteFileAtomic(filepath.Join(b.Dir, fileName), codec.SealJSON(data)) != nil
	}
}

// NoteSettings records the harmful changes of the settings, and returns the settings that it has seen.
func (b *Service) NoteSettings() *conf.Broker {
	b.mu.Lock()
	settings := b.Settings().WithRetention(func(k conf.Key, present string) string {
		last, isKnown := b.local.Settings[k.Name]
		isTakenBack := func(c Change) bool { return c.Name == k.Name && c.Former == present && b.Waits(c) }
		if isKnown && k.Harm.IsDone(last, present) && !slices.ContainsFunc(b.local.Changes, isTakenBack) {
			b.local.Changes = append(b.local.Changes, b.newChange(k.Name, "", last))
		}
		b.local.Settings[k.Name] = present
		b.isDirty = b.isDirty || last != present
		return present
	})
	b.saveLocked()
	b.mu.Unlock()
	for _, c := range *b.own.Load() {
		if _, isShared := conf.GroupKey(c.Name); isShared && b.Waits(c) && b.Tables.Grace(c.row().Group, "") == "" {
			b.propose(c.row())
		}
	}
	return settings
}

// InForce returns the settings that decide what is removed, and the last deadline of their changes or 0.
func (b *Service) InForce() (_ *conf.Broker, untilMs int64) {
	present := b.NoteSettings()
	return Milder(present, b.Waiting()...)
}

// Milder returns settings without the harm of some changes, and the last deadline of those that do any, or 0.
func Milder(present *conf.Broker, changes ...Change) (_ *conf.Broker, untilMs int64) {
	milder := present.WithRetention(func(k conf.Key, value string) string {
		mildest := value
		for _, c := range changes {
			if c.Name == k.Name && k.Harm.IsDone(c.Former, value) {
				mildest = k.Harm.Milder(c.Former, mildest)
				untilMs = max(untilMs, c.UntilMs)
			}
		}
		return mildest
	})
	return milder, untilMs
}

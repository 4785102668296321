package layout

import (
	"cmp"
	"errors"
	"fmt"

	"go.uber.org/zap"
)

// distrustFile exists while a replica waits for a copy of its master's store. It holds the reason.
const distrustFile = "castor.distrusted"

// ErrDistrusted is wrapped by the errors that name a file which the store cannot rebuild.
var ErrDistrusted = errors.New("the commit log cannot rebuild this file")

// Remedy is for a store that no master can replace.
const Remedy = "restore the file or a backup, or give up what it held with `castor store accept-loss -c FILE`"

const acceptedLoss = "the loss of a file is accepted as ordered; the store goes on without its content"

// Rebuild reports that the derived file at path reflects the log only up to the offset reflects,
// which is 0 if the file is lost or damaged. If the log begins no later, the replay completes the
// file. Otherwise Rebuild acts as Distrust does, but writes no distrustFile. It needs none: a
// distrusted start saves nothing, so the next start finds the same fault, unless the file has been
// restored.
func (d *Dir) Rebuild(path string, cause error, reflects, logStart int64) error {
	if reflects < logStart {
		_, err := d.distrustForNow(path, cause)
		return err
	}
	d.Logger.Warn("a file of the store is rebuilt from the log; check the disk",
		zap.String("file", path), zap.Int64("from", reflects), zap.Error(cause))
	return nil
}

// Outdated returns the cause for Rebuild of a file that reflects less of the log than it once did.
func Outdated(reflects, wanted int64) error {
	return fmt.Errorf("the file is lost or outdated: it reflects the log up to offset %d, not %d", reflects, wanted)
}

// Distrust reports that the file at path is lost, outdated or damaged, and that the log does not
// reach back far enough to rebuild it. It may be called during the start and afterwards.
//
// If it returns nil, the caller may set the file aside and go on with an empty one. Either the
// operator has accepted the loss, or this is a replica, which has durably noted that it must not
// serve before its master has replaced its store. Otherwise the caller must change nothing, and
// return the error, which names the file and the remedy.
func (d *Dir) Distrust(path string, cause error) error {
	waits, err := d.distrustForNow(path, cause)
	if !waits || d.HasFile(distrustFile) {
		return err
	}
	return d.ReserveFS().WriteFileAtomic(d.Path(distrustFile), fmt.Appendf(nil, "%s: %v", path, cause))
}

// distrustForNow is Distrust until the process ends. It reports whether the store waits for a copy.
func (d *Dir) distrustForNow(path string, cause error) (waits bool, _ error) {
	if d.AcceptLoss {
		d.Logger.Error(acceptedLoss, zap.String("file", path), zap.Error(cause))
		return false, nil
	}
	if err := d.noteDistrust(fmt.Errorf("%s: %w", path, cause)); !d.Replicated {
		return false, err
	}
	return true, nil
}

// NoteRemoved names a file that was removed or replaced under the open store, or none with "". The store is
// distrusted only meanwhile, because the next start finds that fault by itself.
func (d *Dir) NoteRemoved(path string) {
	if path == "" {
		d.removed.Store(nil)
		return
	}
	err := fmt.Errorf("%s: another program has removed or replaced this open file", path)
	if d.removed.Swap(&err) == nil {
		d.Logger.Error("a file of the store is unusable, and is lost when this broker stops; "+
			"stop the program that has removed or replaced it", zap.Error(err))
	}
}

func (d *Dir) noteDistrust(reason error) error {
	advice := Remedy
	if d.Replicated {
		advice = "this replica copies its master's store; if no replica is healthy, " + Remedy
	}
	err := fmt.Errorf("%w; %w: %s", reason, ErrDistrusted, advice)
	if d.distrust.CompareAndSwap(nil, &err) {
		d.Logger.Error("a file of the store is unusable, and must be restored from a replica or a backup",
			zap.Error(err))
	}
	return err
}

// Distrusted returns the first reason that Distrust was given since Trust, or that of NoteRemoved, or nil.
func (d *Dir) Distrusted() error {
	if err := cmp.Or(d.distrust.Load(), d.removed.Load()); err != nil {
		return *err
	}
	return nil
}

// LoadDistrust repeats a call of Distrust that an earlier process has noted.
func (d *Dir) LoadDistrust() error {
	reason, err := d.ReadFile(distrustFile)
	if err != nil {
		return IgnoreMissing(err)
	}
	if d.AcceptLoss {
		d.Logger.Error(acceptedLoss, zap.ByteString("reason", reason))
		return d.Trust()
	}
	err = d.noteDistrust(fmt.Errorf("%.1000s", reason))
	if d.Replicated {
		return nil
	}
	return err
}

// Trust durably undoes Distrust. The caller has replaced all derived files.
func (d *Dir) Trust() error {
	err := errors.Join(d.RemoveFile(distrustFile), d.SyncRoot())
	if err == nil {
		d.distrust.Store(nil)
		d.removed.Store(nil)
	}
	return err
}

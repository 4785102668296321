package layout

import (
	"errors"
	"io/fs"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/logdir"
)

// A running broker has an AbortFile. Castor's holds AbortOwn, and Java's a process id. A Java
// broker also makes an AbortBackup at every start.
const (
	AbortFile   = "abort"
	AbortBackup = "abort.bak"
	AbortOwn    = "castor"
)

// reserveFile occupies Dir.ReserveBytes of the disk.
const reserveFile = "castor.reserve"

// ReserveFS returns the store's file system, with a WriteFileAtomic that draws on the reserve when
// the disk is full.
func (d *Dir) ReserveFS() vfs.FS { return vfs.WithReserve(d.FS, d.Path(reserveFile)) }

// ReleaseReserve gives all of the reserve back to the disk.
func (d *Dir) ReleaseReserve() error {
	return vfs.ReleaseReserve(d.FS, d.Path(reserveFile), d.ReserveBytes)
}

// WriteAbort writes the file that tells a Java broker that the store was not closed. Castor relies
// on its checkpoint instead, so on a full disk the file is left to RestoreReserve.
func (d *Dir) WriteAbort() error {
	return IgnoreNoSpace(d.ReserveFS().WriteFileAtomic(d.Path(AbortFile), []byte(AbortOwn)))
}

// RestoreAbort is for a store that Castor has not closed. A Java broker that has started on it since has
// written its process id to the abort file, or left the file alone. Any other content is damage, and
// would make this start import the metadata that a Java broker had long ago.
func (d *Dir) RestoreAbort() error {
	abort, err := d.ReadFile(AbortFile)
	_, parseErr := strconv.Atoi(strings.TrimSpace(string(abort)))
	isProcessID := parseErr == nil
	if err != nil || isProcessID || string(abort) == AbortOwn || d.HasFile(AbortBackup) {
		return IgnoreMissing(err)
	}
	return d.WriteAbort()
}

// RestoreReserve writes the abort file, the inventory of segments and the reserve if they are
// incomplete and there is room.
func (d *Dir) RestoreReserve(folders *logdir.Set) {
	err := d.StatFile(AbortFile)
	if err != nil {
		err = d.WriteAbort()
	}
	if err == nil {
		err = folders.Save()
	}
	if err == nil && d.ReserveBytes > 0 {
		err = vfs.FillReserve(d.FS, d.Path(reserveFile), d.ReserveBytes)
	}
	if IgnoreNoSpace(err) != nil {
		d.Logger.Warn("no disk space could be reserved, so this broker may fail to start on a full disk",
			zap.Error(err))
	}
}

// LastUsedByJava reports whether the store has the marks of a Java broker. It changes nothing.
func (d *Dir) LastUsedByJava() bool {
	if d.HasJavaAbort() {
		return true
	}
	return d.HasFile(JavaCheckpointFile) && errors.Is(d.StatFile(CheckpointFile), fs.ErrNotExist)
}

// HasJavaAbort reports whether a Java broker has started since the last take-over.
func (d *Dir) HasJavaAbort() bool {
	abort, err := d.ReadFile(AbortFile)
	isJavas := err == nil && string(abort) != AbortOwn
	return d.HasFile(AbortBackup) || isJavas
}

// exportedFile exists from the export of a replica until its log has been found to match its master's.
const exportedFile = "castor.exported"

// MarkExported notes that the dubious end of the log may hold records that no master has written.
func (d *Dir) MarkExported() error { return d.FS.WriteFileAtomic(d.Path(exportedFile), nil) }

// Exported reports whether MarkExported was called since ForgetExport.
func (d *Dir) Exported() bool { return d.HasFile(exportedFile) }

// ForgetExport undoes MarkExported.
func (d *Dir) ForgetExport() error {
	if !d.Exported() {
		return nil
	}
	return d.RemoveFile(exportedFile)
}

package takeover

import (
	"errors"
	"slices"

	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

// deferredImportFile is an empty file that marks a replica of a Java broker's log. Such a replica
// must not append, so its metadata is in state.db only, until it becomes master.
const deferredImportFile = "castor.following-java"

// javaKinds are the kinds of rows that come from a Java broker.
var javaKinds = []state.Kind{
	state.KindTopicPut, state.KindGroupPut, state.KindOffsetPut, state.KindDelayOffsetPut,
	state.KindRequestModePut, state.KindFilterPut, state.KindForbiddenPut, state.KindQueueMappingPut,
}

// Deferred reports whether the last master of this log was a Java broker.
func (m *Migration) Deferred() (bool, error) {
	err := m.StatFile(deferredImportFile)
	return err == nil, layout.IgnoreMissing(err)
}

// Defer durably notes that Complete must run before this store serves as master.
func (m *Migration) Defer() error {
	if deferred, err := m.Deferred(); deferred || err != nil {
		return err
	}
	return m.FS.WriteFileAtomic(m.Path(deferredImportFile), nil)
}

// Cancel withdraws that note, because the log brings the metadata.
func (m *Migration) Cancel() error {
	if err := m.RemoveFile(javaLMQsFile); err != nil {
		return err
	}
	if deferred, err := m.Deferred(); !deferred {
		return err
	}
	return errors.Join(m.RemoveFile(deferredImportFile), m.SyncRoot())
}

// Complete writes the metadata to the log and runs the converters, if that was deferred.
func (m *Migration) Complete(run ImportFunc) error {
	if deferred, err := m.Deferred(); !deferred {
		return err
	}
	other := func(c state.Change) bool { return !slices.Contains(javaKinds, c.Kind) }
	rows := slices.DeleteFunc(m.State.Changes(), other)
	if err := run(rows); err != nil {
		return err
	}
	if err := m.Save(true); err != nil {
		return err
	}
	m.warnOfUnlistedTopics()
	m.Logger.Info("the metadata of the Java master was taken over")
	return m.Cancel()
}

package broker

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/metadata/registrar"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// fileEdit stands in the history for the request and the caller of a change that comes from files.
const fileEdit = "FILE_EDIT"

// routeKeys are the hot keys that change what the name servers must know.
var routeKeys = []string{
	"autoCreateTopicEnable", "brokerIP1", "brokerPermission", "groupAddress", "listenPort", "namesrvAddr",
	"defaultTopicQueueNums", "namedAddresses", "namedGroupAddresses",
}

// configChanges serializes the updates of the configuration.
type configChanges struct {
	mu      longlock.Mutex
	editor  conf.Editor[conf.Broker, *conf.Broker]
	version body.DataVersion
}

// configHandlers prepares the broker for updates of its configuration.
func (b *Broker) configHandlers() rpc.ConfigHandlers {
	e := &b.changes.editor
	e.Current = &b.conf
	e.Files = b.fs
	e.Validate = b.validateUpdate
	e.Apply = b.reconfigureStore
	e.Show = b.showMajority
	warn := func() string {
		b.grace.NoteSettings()
		return b.unread.Threat().String()
	}
	return rpc.ConfigHandlers{Read: b.readConfig, Write: b.settings.Update, Warn: warn}
}

// showMajority shows whether a DLedger group waits for all replicas, which by default depends on its age.
func (b *Broker) showMajority(shown map[string]string) {
	if c := b.conf.Load(); c.EnableDLegerCommitLog && !c.AllAckGiven {
		shown["allAckInSyncStateSet"] = strconv.FormatBool(b.ha.Status().Guarantee.Copies == 0)
	}
}

// connectSettings puts the group's settings into force, before the store runs or a request is served.
func (b *Broker) connectSettings() error {
	b.store.AddApplied(b.settings.Applied)
	b.ha.OnChange(b.settings.Wake)
	defer b.grace.NoteSettings() // The values of the start precede any change.
	return b.settings.Connect(settings.Deps{
		Pins:   b.store.Pins,
		Config: b.conf.Load, Store: b.store, Tables: b.store.State, Journal: b.journal, HA: b.ha, FS: b.fs,
		Client: b.client, Read: b.changes.editor.Text,
		Check: b.changes.editor.Check, Write: b.archive.UpdateConfig, Impose: b.imposeConfig,
		Exempt: b.exempt, Record: b.recordEdits, Addr: b.names.Addr,
		Replicas: func(ctx context.Context) ([]string, error) { return ha.OtherReplicas(ctx, b.ha) },
		CaughtUp: b.isCaughtUp,
	})
}

// imposeConfig puts the values of the broker group into force on this replica, without writing its
// file. Package settings calls it whenever they change, and says how they get here.
func (b *Broker) imposeConfig(values map[string]string) error {
	b.changes.mu.Lock()
	defer b.changes.mu.Unlock()
	changed, err := b.changes.editor.Impose(values)
	if slices.Contains(changed, "fileReservedTime") {
		b.store.Pins.Aged.Store(0) // The next pass of retention judges by the new value.
	}
	if len(changed) > 0 {
		b.noteChangeLocked(changed)
	}
	return err
}

// exempt changes which requests pass the checks of access.
func (b *Broker) exempt(values map[string]string) error {
	b.changes.mu.Lock()
	defer b.changes.mu.Unlock()
	next, err := b.conf.Load().With(values)
	if err != nil {
		return err
	}
	b.access.SetExemptions(&next.Auth)
	b.conf.Store(next)
	b.noteChangeLocked(slices.Sorted(maps.Keys(values)))
	return nil
}

// recordEdits adds to the history that the files of some replicas change settings of the group by commit.
func (b *Broker) recordEdits(replicas []string, before, after map[string]string, commit func() error) error {
	event := adminext.Event{
		TimeMs: b.clk.NowMs(), Address: strings.Join(replicas, ","), Replica: b.names.Addr(),
		Request: fileEdit, Action: adminext.Unconfirmed,
	}
	subjects := []string{adminext.BrokerSubject + b.conf.Load().BrokerName}
	unconfirmed := []*history.Entry{{Event: event, Subjects: subjects}}
	intent := b.history.IntendInLog(fileEdit, unconfirmed)
	if err := commit(); err != nil {
		if !history.MayTakeEffect(err) {
			unconfirmed = nil
		}
		b.history.Finish(intent, unconfirmed, 0)
		return err
	}
	event.Action = adminext.Changed
	for _, key := range slices.Sorted(maps.Keys(after)) {
		event.Changes = append(event.Changes, adminext.ValueChange{Key: key, Old: before[key], New: after[key]})
	}
	b.history.Finish(intent, []*history.Entry{{Event: event, Subjects: subjects}}, 0)
	return nil
}

func (b *Broker) readConfig() ([]byte, body.DataVersion) {
	b.changes.mu.Lock()
	defer b.changes.mu.Unlock()
	return b.changes.editor.Text(), b.changes.version
}

func (b *Broker) updateConfig(properties []byte) (conf.Outcome, error) {
	b.changes.mu.Lock()
	defer b.changes.mu.Unlock()
	outcome, err := b.changes.editor.Update(properties)
	if err != nil {
		return outcome, err
	}
	if remark := outcome.Remark(); remark != "" {
		b.log.Warn("some updated settings are not in force; the detail says which and why",
			zap.String("detail", remark))
	}
	if len(outcome.Applied) == 0 {
		return outcome, nil
	}
	if outcome.NoFile {
		b.log.Warn("there is no configuration file: a change at run time lasts until the next start",
			zap.Strings("keys", outcome.Applied))
	}
	b.noteChangeLocked(outcome.Applied)
	return outcome, nil
}

func (b *Broker) noteChangeLocked(keys []string) {
	b.changes.version.Counter++
	b.changes.version.Timestamp = b.clk.NowMs()
	b.reconfigureServices(keys)
	b.log.Info("configuration changed", zap.Strings("keys", keys))
}

// validateUpdate checks a new advertised host. One that does not resolve only gets a warning,
// because a container may not know the name by which its clients reach it.
func (b *Broker) validateUpdate(next *conf.Broker) error {
	if next.BrokerIP1 == "" {
		return errors.New("brokerIP1: want a host name or IP address")
	}
	if next.BrokerIP1 != b.conf.Load().BrokerIP1 {
		if _, err := registrar.StoreHost(next.BrokerIP1); err != nil {
			b.log.Warn("the broker cannot start again until its new host name resolves", zap.Error(err))
		}
	}
	return nil
}

// reconfigureStore is the only step of an update, besides saving it, that can fail.
func (b *Broker) reconfigureStore(c *conf.Broker) error {
	storeConfig, err := StoreConfig(c)
	if err != nil {
		return err
	}
	// The group may have lengthened its retention while this replica was away, so nothing expires
	// by the replica's own value until it has heard from the master.
	if b.settings.Stale() {
		storeConfig.Retention.Keep = math.MaxInt64
	}
	return b.store.Reconfigure(storeConfig)
}

// reconfigureServices updates the services that do not read the configuration for each request.
func (b *Broker) reconfigureServices(changed []string) {
	b.grace.NoteSettings()
	b.server.Configure(b.conf.Load())
	b.promiseMemory()
	b.store.Log.SetReadAhead(b.conf.Load().DataReadAheadEnable)
	if slices.Contains(changed, "autoCreateTopicEnable") && b.journal.Accepting() != nil {
		if err := b.meta.CreateSystem(); err != nil { // Every new master tries again.
			b.log.Error("the default topic TBW102 could not be created, so sends may not create topics "+
				"despite autoCreateTopicEnable", zap.Error(err))
		}
	}
	if slices.Contains(changed, "defaultTopicQueueNums") && b.journal.Accepting() != nil {
		if err := b.meta.ResizeTemplate(); err != nil {
			b.log.Error("the default topic TBW102 could not be resized, so new topics do not follow "+
				"defaultTopicQueueNums yet", zap.Error(err))
		}
	}
	if slices.ContainsFunc(changed, func(key string) bool { return slices.Contains(routeKeys, key) }) {
		b.names.RegisterAll()
	}
}

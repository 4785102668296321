package broker

import (
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// Restoration plans the state records that fit a restored store to the broker that will use it.
type Restoration struct {
	// Store is the configuration with which that store must be built. Adopt reads its projections.
	Store   store.Config
	cfg     *conf.Broker
	derived *derivedState
}

// NewRestoration prepares the restoration of a backup for a broker.
func NewRestoration(c *conf.Broker) (_ *Restoration, err error) {
	r := &Restoration{cfg: c, derived: newDerivedState(c)}
	r.Store, err = r.derived.storeConfig(c)
	return r, err
}

// PutSettings returns the records that change settings of the broker group.
func (*Restoration) PutSettings(values map[string]string) (records [][]byte) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		records = append(records, state.Append(nil, state.SettingPut(key, values[key])))
	}
	return records
}

// Adopt returns the records that let the servers of the broker's file log in, whose password may be
// newer than the backup. With an identity that the backup lacks, they also make the store part of a
// cluster of that identity. That one has the file's first user, and knows nothing of the other's
// proxies and mirrors.
func (r *Restoration) Adopt(tables *state.Tables, identity string) (records [][]byte, _ error) {
	users := []string{r.cfg.InnerClientAuthenticationCredentials}
	if identity != "" && !r.derived.definitions.HasCopyID(identity) {
		users = append(users, r.cfg.InitAuthenticationUser)
		records = r.derived.definitions.Secede(identity)
		for _, report := range tables.Processes() {
			records = append(records, state.Append(nil, state.ProcessPut(report.Group, "")))
		}
	}
	changes, err := access.Reinstate(r.derived.users, r.cfg.AuthKeyPath, users...)
	if err != nil {
		return nil, fmt.Errorf("cannot restore: give the backup the users of the file: %w", err)
	}
	for _, c := range changes {
		records = append(records, state.Append(nil, c))
	}
	return records, nil
}

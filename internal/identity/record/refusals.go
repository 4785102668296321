package record

import (
	"context"
	"maps"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity"
)

// RefusalsFile is the name of a Refusals in a broker's store.
const RefusalsFile = "castor.refusals"

// Claimant is a history that claims a broker name.
type Claimant struct {
	Name  string `json:"name"`
	Group uint64 `json:"group"`
}

type refusal struct {
	Claimant
	Owner uint64 `json:"owner"`
}

type refusalsContent struct {
	ByNameServer map[string]refusal `json:"byNameServer"`
}

// Refusals remembers the name servers that have refused a broker its name, so that it can remind
// one that has lost its files. It is safe for concurrent use. A nil Refusals remembers nothing.
type Refusals struct {
	writer *Writer

	mu           sync.Mutex
	byNameServer map[string]refusal
}

// OpenRefusals reads the file.
func OpenRefusals(fsys vfs.FS, path string, clk clock.Clock, log *zap.Logger) *Refusals {
	rs := &Refusals{byNameServer: map[string]refusal{}}
	content, err := Load[refusalsContent](fsys, path)
	if err != nil {
		log.Warn("cannot read which name servers have refused this broker; it learns that anew", zap.Error(err))
	}
	maps.Copy(rs.byNameServer, content.ByNameServer)
	rs.writer = NewWriter(fsys, path, clk, log, func() any {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		return refusalsContent{maps.Clone(rs.byNameServer)}
	})
	return rs
}

// Run stores the changes until ctx ends.
func (rs *Refusals) Run(ctx context.Context) error { return rs.writer.Run(ctx) }

// Owner returns the history for whose sake a name server has refused a claimant, or
// identity.Unknown.
func (rs *Refusals) Owner(nameServer string, c Claimant) uint64 {
	if rs == nil {
		return identity.Unknown
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.byNameServer[nameServer]; r.Claimant == c {
		return r.Owner
	}
	return identity.Unknown
}

// Set records a refusal, or an acceptance if owner is identity.Unknown. It does not wait for the
// disk.
func (rs *Refusals) Set(nameServer string, c Claimant, owner uint64) {
	if rs.Owner(nameServer, c) == owner || rs == nil {
		return
	}
	rs.mu.Lock()
	if owner == identity.Unknown {
		delete(rs.byNameServer, nameServer)
	} else {
		rs.byNameServer[nameServer] = refusal{c, owner}
	}
	rs.mu.Unlock()
	rs.writer.Changed()
}

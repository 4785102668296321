package projections_test

import (
	"errors"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/projection"
)

// stub is a projection whose writes call a function.
type stub struct {
	projection.Projection
	write   func() error
	applied int64
}

func (stub) Level() format.Level                  { return format.Level3 }
func (stub) Name() string                         { return "stub" }
func (s stub) Open(vfs.FS, string) (int64, error) { return s.applied, nil }
func (s stub) Checkpoint(int64) func() error      { return s.write }

func TestManifestFollowsTheLogAndTheProjections(t *testing.T) {
	for _, failure := range []error{nil, vfs.ErrNoSpace} {
		p := &stub{}
		d := parttest.New(t, p)
		parttest.Fill(t, d, 1000)
		p.write = func() error {
			check.Equal(t, "the synced log at the write", d.Log.Flushed(), 1000)
			if failure == nil {
				p.applied = 1000
			}
			return failure
		}
		check.Equal(t, "the error is passed on", errors.Is(d.Projections.Capture()(), failure), true)
		d.Projections.All = nil
		check.NoError(t, d.Projections.Open([]projection.Projection{p}, 0))
		check.Equal(t, "a replay skips the record", d.Projections.ReplayFrom() == 1000, failure == nil)
	}
}

func TestNewProjectionReadsOnlyALogOfItsLevel(t *testing.T) {
	for level, want := range map[format.Level]int64{format.Level2: 500, format.Level3: 0} {
		d := parttest.New(t)
		check.NoError(t, d.RaiseLevel(level))
		check.NoError(t, d.Projections.Open([]projection.Projection{stub{}}, 500))
		check.Equal(t, "the start of the replay", d.Projections.ReplayFrom(), want)
	}
}

package projections

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/projection"
)

const (
	manifestFile = "applied.json"
	// writtenSuffix follows the name of a projection in the key of its second offset.
	writtenSuffix = ".written"
	// damagedSuffix follows the name of a folder that was set aside.
	damagedSuffix = ".damaged"
)

// manifest has two log offsets for each projection. Its files were last written at the second one, and the
// records from there to the first one have not changed it. So an idle projection need not rewrite its
// files, and files that state less than the second offset are lost or outdated. An earlier release keeps
// only the first offset.
type manifest map[string]int64

func (m manifest) set(name string, current, written int64) {
	m[name], m[name+writtenSuffix] = current, written
}

// Housed is implemented by a projection that has its files outside layout.ProjectionsDir.
type Housed interface{ Folder() string }

func (s *Set) manifestPath() string { return s.Path(layout.ProjectionsDir, manifestFile) }

// Open loads the checkpoints. If the store is below the format level of a projection that it has never
// had, the log has no record for it, and it starts at saved.
func (s *Set) Open(list []projection.Projection, saved int64) error {
	if len(list) == 0 {
		return nil
	}
	m, err := s.readManifest()
	if err != nil {
		return err
	}
	added := false
	for _, p := range list {
		if _, listed := m[p.Name()]; !listed && s.Level() < p.Level() {
			m.set(p.Name(), max(saved, s.Log.Min()), 0)
			added = true
		}
		if c, ok := p.(projection.Compactor); ok {
			s.Compactor = c
			c.SetLog(s.Log)
			c.SetDistrust(s.Distrust)
		}
		member, err := s.open(p, m)
		if err != nil {
			return fmt.Errorf("open the saved %s state: %w", p.Name(), err)
		}
		member.IgnoresPlain = projection.IgnoresPlain(p)
		s.All = append(s.All, member)
	}
	if added && s.Log.Min() > 0 { // The level may rise before the first save, and they would count as lost.
		return layout.WriteJSON(s.ReserveFS(), s.manifestPath(), m)
	}
	return nil
}

func (s *Set) readManifest() (manifest, error) {
	m := manifest{}
	err := s.ReadJSON(&m, layout.ProjectionsDir, manifestFile)
	if isLost(err) || m == nil { // Each projection then counts only as far as its own files say.
		return manifest{}, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot load saved state such as timers and transactions: read %s: %w",
			s.manifestPath(), err)
	}
	return m, nil
}

// Inspect returns what is wrong with each projection of a closed store that a log from logStart on
// cannot complete, or whose files do not open. Unlike Open, it sets nothing aside.
func Inspect(dir *layout.Dir, list []projection.Projection, logStart int64) (faults []error, _ error) {
	s := Set{Dir: dir}
	m, err := s.readManifest()
	if err != nil {
		return nil, err
	}
	for _, p := range list {
		if _, listed := m[p.Name()]; !listed && s.Level() < p.Level() {
			continue
		}
		applied, err := p.Open(s.FS, s.folder(p))
		_ = p.Close() // It may repeat the error, and nothing was written.
		member := s.member(p, m, applied)
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", s.folder(p), err))
		} else if member.From < logStart {
			cause := layout.Outdated(member.From, max(logStart, member.saved))
			faults = append(faults, fmt.Errorf("%s: the broker cannot use its saved %s state "+
				"as it is: %w", member.suspect, p.Name(), cause))
		}
	}
	return faults, nil
}

// isLost tells errors about content from those of the system or the configuration, which can pass.
func isLost(err error) bool {
	return errors.Is(err, tablefile.ErrDamaged) || errors.Is(err, fs.ErrNotExist)
}

// open loads a projection, or starts it empty if its files are of no use.
func (s *Set) open(p projection.Projection, m manifest) (Member, error) {
	_, listed := m[p.Name()]
	_, stated := m[p.Name()+writtenSuffix]
	var applied int64
	var err error
	if listed && !stated { // The folder is all that an earlier release lets us check.
		_, err = s.FS.Stat(s.folder(p))
	}
	if err == nil {
		applied, err = s.load(p)
	}
	if isLost(err) {
		return Member{Projection: p, From: s.Log.Min()}, s.setAside(p, m, err)
	}
	return s.member(p, m, applied), err
}

// member describes a projection whose files state the offset applied.
func (s *Set) member(p projection.Projection, m manifest, applied int64) Member {
	current := m[p.Name()]
	written := m[p.Name()+writtenSuffix]
	member := Member{Projection: p, From: max(applied, current), written: applied, suspect: s.manifestPath()}
	if applied < written {
		member.From = applied
		member.suspect = s.folder(p)
		member.saved = written
	}
	return member
}

func (s *Set) folder(p projection.Projection) string {
	if h, ok := p.(Housed); ok {
		return h.Folder()
	}
	return s.Path(layout.ProjectionsDir, p.Name())
}

func (s *Set) load(p projection.Projection) (applied int64, _ error) {
	// Earlier releases look for the first folder even if the projection is Housed.
	for _, dir := range []string{s.Path(layout.ProjectionsDir, p.Name()), s.folder(p)} {
		if err := vfs.MakeDir(s.FS, dir); err != nil {
			return 0, err
		}
	}
	return p.Open(s.ReserveFS(), s.folder(p))
}

// setAside renames the folder of a projection, and opens it empty. The manifest is changed first, or a
// start after a crash could take the empty state for a current one.
func (s *Set) setAside(p projection.Projection, m manifest, cause error) error {
	dir := s.folder(p)
	if err := s.Rebuild(dir, cause, 0, s.Log.Min()); err != nil {
		return err
	}
	_ = p.Close() // It may repeat the cause.
	m.set(p.Name(), 0, 0)
	err := layout.WriteJSON(s.ReserveFS(), s.manifestPath(), m)
	if layout.IgnoreMissing(err) == nil {
		err = s.FS.RemoveAll(dir + damagedSuffix)
	}
	if err == nil {
		err = layout.IgnoreMissing(s.FS.Rename(dir, dir+damagedSuffix))
	}
	if err == nil {
		_, err = s.load(p)
	}
	return err
}

// CheckComplete reports each projection whose files, or whose line in the manifest, are lost or outdated.
// It fails if the log cannot complete one and nothing else will.
func (s *Set) CheckComplete() error {
	start := s.Log.Min()
	for _, p := range s.All {
		if saved := max(start, p.saved); p.From < saved {
			cause := fmt.Errorf("the starting broker cannot use its saved %s state "+
				"as it is: %w", p.Name(), layout.Outdated(p.From, saved))
			if err := s.Rebuild(p.suspect, cause, p.From, start); err != nil {
				return err
			}
		}
	}
	return nil
}

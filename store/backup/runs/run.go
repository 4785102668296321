package runs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/cold/objstore"
)

// ErrNoRun means that a set has no run that could be restored.
var ErrNoRun = errors.New("no run was completed")

// Run is one backup of a cluster.
type Run struct {
	ID     string  `json:"-"`
	Groups []Group `json:"groups"` // Invariant: they are sorted by name.
	// Lacks names the broker groups that have not been copied. A run without any is complete.
	Lacks []string `json:"lacks,omitempty"`
	// Files describes the cluster at the time of the run. It has the texts of some files, by their
	// paths.
	Files map[string]string `json:"files,omitempty"`
}

// Group is the backup of one broker group.
type Group struct {
	backup.Manifest
	// These are keys of objects, in the order of their content.
	State []string `json:"state"`
	Log   []string `json:"log"`
}

// Group returns the backup of a broker group, or nil.
func (r *Run) Group(name string) *Group {
	if i := slices.Index(r.Names(), name); i >= 0 {
		return &r.Groups[i]
	}
	return nil
}

// Names returns the names of the broker groups that the run has.
func (r *Run) Names() (names []string) {
	for _, g := range r.Groups {
		names = append(names, g.BrokerName)
	}
	return names
}

// keys returns the keys of the objects that the run needs.
func (r *Run) keys() (keys []string) {
	for _, g := range r.Groups {
		keys = slices.Concat(keys, g.State, g.Log)
	}
	return keys
}

// Path returns the location that names a run.
func (s *Set) Path(id string) string { return s.String() + "/" + runsPrefix + id }

// listRuns returns the objects of the runs, the newest first.
func (s *Set) listRuns(ctx context.Context) (found []objstore.Object, _ error) {
	all, err := s.list(ctx, runsPrefix)
	for key, o := range all {
		if idOf(key) != "" {
			found = append(found, o)
		}
	}
	slices.SortFunc(found, func(a, b objstore.Object) int { return strings.Compare(b.Key, a.Key) })
	return found, err
}

// IDs returns the ids of all runs, the newest first.
func (s *Set) IDs(ctx context.Context) (ids []string, _ error) {
	found, err := s.listRuns(ctx)
	for _, o := range found {
		ids = append(ids, idOf(o.Key))
	}
	return ids, err
}

// Find returns the run with an id. Without an id, it returns the newest complete one.
func (s *Set) Find(ctx context.Context, id string) (*Run, error) {
	found, err := s.listRuns(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range found {
		if id != "" && id != idOf(o.Key) {
			continue
		}
		run, err := s.readRun(ctx, o)
		if err != nil || id != "" || len(run.Lacks) == 0 {
			return run, err
		}
	}
	switch {
	case len(found) == 0:
		return nil, fmt.Errorf("%s: %w", s, ErrNoRun)
	case id == "":
		return nil, fmt.Errorf("%w; %s has some of the broker groups", ErrNoRun, s.Path(idOf(found[0].Key)))
	}
	return nil, fmt.Errorf("there is no run %s; the newest is %s", id, s.Path(idOf(found[0].Key)))
}

func (s *Set) readRun(ctx context.Context, o objstore.Object) (*Run, error) {
	var text bytes.Buffer
	if err := s.decrypt(ctx, &text, o.Key, o.Size); err != nil {
		return nil, err
	}
	run := &Run{ID: idOf(o.Key)}
	if err := json.Unmarshal(text.Bytes(), run); err != nil {
		return nil, fmt.Errorf("%w: %s/%s: %w", backup.ErrDamaged, s, o.Key, err)
	}
	return run, nil
}

func (s *Set) writeRun(ctx context.Context, run *Run) error {
	var data bytes.Buffer
	plain, err := s.encrypt(&data)
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(plain).Encode(run), plain.Close()); err != nil {
		return err
	}
	return s.put(ctx, runKey(run.ID), data.Bytes())
}

// Export writes the backup file of one broker group. After an error, that file is not whole.
func (s *Set) Export(ctx context.Context, g *Group, out io.Writer) error {
	w, err := backup.NewWriter(out, g.Manifest)
	if err != nil {
		return err
	}
	var data bytes.Buffer
	var stateSize int64
	for _, key := range g.State {
		if err := s.readData(ctx, &data, key); err != nil {
			return err
		}
		stateSize += int64(data.Len())
		if err := w.Snapshot(data.Bytes()); err != nil {
			return err
		}
	}
	at := g.LogStart
	for _, key := range g.Log {
		if err := s.readData(ctx, &data, key); err != nil {
			return err
		}
		o, _ := parseLogKey(key) // The zero value describes nothing.
		if o.From != at || !o.Describes(data.Bytes()) {
			return withRemedy(fmt.Errorf("%w: the content of %s/%s does not fit its name", backup.ErrDamaged, s, key))
		}
		at = o.To
		if err := w.Log(data.Bytes()); err != nil {
			return err
		}
	}
	if stateSize != g.SnapshotSize || at != g.LogEnd {
		return fmt.Errorf("%w: the run lists too few objects of %s", backup.ErrDamaged, g.BrokerName)
	}
	return nil
}

func (s *Set) readData(ctx context.Context, out *bytes.Buffer, key string) error {
	err := s.decrypt(ctx, out, key, sizeOf(key))
	if errors.Is(err, backup.ErrDamaged) {
		return withRemedy(err)
	}
	return err
}

func withRemedy(damage error) error {
	return fmt.Errorf("%w; remove that object, so that the next backup copies its content again", damage)
}

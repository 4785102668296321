package conf

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// ErrNotSaved reports that a valid update was not made because of an I/O error.
var ErrNotSaved = errors.New("the configuration change was not made, because it could not be saved; the old values " +
	"stay in force")

// maxUnknownKeys bounds how many unknown keys of one update are reported and checked for typos.
const maxUnknownKeys = 32

// AwaitsRestartKey is no setting. Under it, Editor.Text lists the keys whose shown value is in force only after a
// restart, separated by commas. It is absent if there are none.
const AwaitsRestartKey = "castorAwaitsRestart"

// Editor serves the requests that read and update the configuration of a running process. Unlike
// Update, it also accepts keys that need a restart or have no effect. It is safe for concurrent
// use once its fields are set.
type Editor[T any, P Of[T]] struct {
	// Current is the configuration in force. An update replaces it.
	Current *atomic.Pointer[T]
	Files   Files
	// CreateFile makes an update create a missing configuration file.
	CreateFile bool
	// Validate, if set, can refuse the configuration that the next start would load.
	Validate func(*T) error
	// Apply, if set, puts a configuration into effect before it is saved. It must change nothing
	// when it fails. If saving fails, it is called again with the former configuration.
	Apply func(*T) error
	// Show, if set, corrects the values that Text shows for keys whose effect depends on more than the key.
	Show func(shown map[string]string)

	mu       sync.Mutex
	inactive map[string]string // Accepted values that are not in force.
}

// Outcome sorts the keys that an update has changed.
type Outcome struct {
	Applied      []string // In force now.
	AfterRestart []string // In force after the next start.
	NoEffect     []string // Keys of Apache RocketMQ that Castor does not use.
	Unknown      []string // Ignored.
	Unlogged     []string // In force on the master of a broker group, which cannot log them yet.
	// NoFile reports that the changes were not saved because there is no configuration file.
	NoFile bool
	// ReadOnly reports that they were not saved because the process may not write the file.
	ReadOnly bool
}

// Remark describes the keys that did not take effect. It is empty if there are none.
func (o Outcome) Remark() string {
	var notes []string
	note := func(keys []string, text string) {
		if len(keys) > 0 {
			notes = append(notes, strings.Join(keys, ", ")+": "+text)
		}
	}
	if o.ReadOnly {
		note(o.Applied, "in force, but will not outlast a restart, because the configuration file is read-only")
	}
	note(o.AfterRestart, "saved, takes effect after a restart")
	note(o.Unlogged, "in force on the master, and replicated to the broker group as soon as it has enough replicas")
	note(o.NoEffect, "no effect in Castor")
	note(o.Unknown, "unknown key, no effect")
	return strings.Join(notes, "; ")
}

// Text is like the function Text, but also shows accepted values that are not in force.
func (e *Editor[T, P]) Text() []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	shown := e.shownLocked()
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(shown)) {
		text = AppendProperty(text, key, shown[key])
	}
	return text
}

func (e *Editor[T, P]) shownLocked() map[string]string {
	shown := map[string]string{}
	for _, p := range list(P(e.Current.Load())) {
		shown[p.Key] = p.Value
	}
	for key, value := range e.inactive {
		if !alwaysOn(key, "true") {
			shown[key] = masked(key, value)
		}
	}
	if waiting := e.awaitingRestartLocked(); len(waiting) > 0 {
		shown[AwaitsRestartKey] = strings.Join(waiting, ",")
	}
	if e.Show != nil {
		e.Show(shown)
	}
	return shown
}

func (e *Editor[T, P]) awaitingRestartLocked() (names []string) {
	if len(e.inactive) == 0 {
		return nil
	}
	for _, k := range Keys(P(e.Current.Load())) {
		if _, isInactive := e.inactive[k.Name]; isInactive {
			names = append(names, k.Name)
		}
	}
	return names
}

// Update saves the given properties to the configuration file and applies the hot ones. After an
// error, neither the file nor the configuration has changed.
//
// Values that Text shows are skipped, so its output can be sent back. Changing a path or a key on
// configBlackList fails with ErrDenied. Unknown keys are ignored unless they look like a typo.
//
// Hot keys are applied even if the file is read-only, and the outcome says so.
func (e *Editor[T, P]) Update(text []byte) (Outcome, error) { return e.update(text, true) }

// Check returns the error with which Update would refuse the properties before it changes anything.
// Keys of GroupScope need no file.
func (e *Editor[T, P]) Check(text []byte) error {
	_, err := e.update(text, false)
	return err
}

// Impose sets declared keys whose values are kept elsewhere than in the file. It applies the hot
// ones, calling Apply in any case, and returns those that have changed. The others are only shown
// by Text. The caller has checked the values, as Broker.With does.
func (e *Editor[T, P]) Impose(values map[string]string) (changed []string, _ error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	next := *e.Current.Load()
	inactive := map[string]string{}
	maps.Copy(inactive, e.inactive)
	for _, k := range Keys(P(&next)) {
		value, given := values[k.Name]
		switch {
		case !given:
		case value == sharedText(P(&next), k):
			delete(inactive, k.Name)
		case k.Apply != Hot:
			inactive[k.Name] = value
		case setShared(P(&next), k, value):
			changed = append(changed, k.Name)
		}
	}
	if e.Apply != nil {
		if err := e.Apply(&next); err != nil {
			return nil, err
		}
	}
	e.inactive = inactive
	e.Current.Store(&next)
	return changed, nil
}

func (e *Editor[T, P]) update(text []byte, apply bool) (Outcome, error) {
	properties, err := ParseProperties(text)
	if err != nil {
		return Outcome{}, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	next := *e.Current.Load()
	restarted := next
	plan := updatePlan{
		catalogue: newCatalogue(P(&next)), listed: P(&next).classes().listed,
		next: reflect.ValueOf(&next).Elem(), restarted: reflect.ValueOf(&restarted).Elem(),
		inactive: map[string]string{}, write: map[string]string{},
	}
	maps.Copy(plan.inactive, e.inactive)
	if err := plan.addAll(changedProperties(properties, e.shownLocked())); err != nil {
		return Outcome{}, err
	}
	for _, p := range properties {
		if _, changed := plan.write[p.Key]; noteGiven(&next, p.Key) && !changed {
			plan.declared[p.Key].set(plan.next, p.Value) // Show may have made it look unchanged.
			plan.write[p.Key] = plan.declared[p.Key].text(plan.next)
			plan.outcome.Applied = append(plan.outcome.Applied, p.Key)
		}
	}
	if len(plan.write) == 0 {
		return plan.outcome, nil
	}
	if err = P(&next).check(); err == nil {
		err = P(&restarted).check()
	}
	if err == nil && e.Validate != nil {
		err = e.Validate(&restarted)
	}
	if err == nil && !apply {
		inFile := slices.DeleteFunc(plan.outcome.AfterRestart, func(key string) bool {
			return plan.declared[key].Scope == GroupScope
		})
		_, err = e.findFile(*P(&next).configFile(), inFile)
		return Outcome{}, err
	}
	if err == nil {
		err = e.applyAndSave(&next, &plan)
	}
	if err != nil {
		return Outcome{}, err
	}
	e.inactive = plan.inactive
	e.Current.Store(&next)
	return plan.outcome, nil
}

func (e *Editor[T, P]) applyAndSave(next *T, plan *updatePlan) error {
	path := *P(next).configFile()
	if e.Apply == nil {
		return e.save(path, plan)
	}
	if err := e.Apply(next); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSaved, err)
	}
	if err := e.save(path, plan); err != nil {
		return errors.Join(err, e.Apply(e.Current.Load()))
	}
	return nil
}

// findFile reports whether there is a file to save in. It fails if there is none for keys that need one.
func (e *Editor[T, P]) findFile(path string, afterRestart []string) (found bool, _ error) {
	_, err := e.Files.ReadFile(path)
	existsOrIsCreated := e.CreateFile || !errors.Is(err, fs.ErrNotExist)
	found = path != "" && existsOrIsCreated
	if !found && len(afterRestart) > 0 {
		return false, fmt.Errorf("%s: needs a restart, but there is no configuration file to save it in",
			strings.Join(afterRestart, ", "))
	}
	return found, nil
}

func (e *Editor[T, P]) save(path string, plan *updatePlan) error {
	found, err := e.findFile(path, plan.outcome.AfterRestart)
	plan.outcome.NoFile = !found
	if !found {
		return err
	}
	err = EditFile(e.Files, path, plan.write)
	if isReadOnly(err) && len(plan.outcome.AfterRestart) == 0 {
		plan.outcome.ReadOnly = true
	} else if err != nil {
		return fmt.Errorf("%w: %w", ErrNotSaved, err)
	}
	return nil
}

// changedProperties returns the last value of each key, sorted, unless it is the value shown.
func changedProperties(properties []Property, shown map[string]string) []Property {
	last := map[string]Property{}
	for _, p := range properties {
		last[p.Key] = p
	}
	var changed []Property
	for _, key := range slices.Sorted(maps.Keys(last)) {
		p := last[key]
		value, isShown := shown[key]
		unchanged := isShown && value == p.Value
		stillMasked := IsSecret(key) && p.Value == Mask
		if unchanged || stillMasked || key == AwaitsRestartKey {
			continue
		}
		changed = append(changed, p)
	}
	return changed
}

// updatePlan works out an update without I/O.
type updatePlan struct {
	catalogue
	listed []string
	// next is the configuration after the update, and restarted the one after the next start.
	next, restarted reflect.Value
	inactive        map[string]string
	write           map[string]string // Lines for the file.
	unknownKeys     int
	outcome         Outcome
}

func (u *updatePlan) addAll(properties []Property) error {
	if err := u.checkDenied(u.next, properties); err != nil {
		return err
	}
	for key, value := range u.inactive {
		if k, ok := u.declared[key]; ok {
			k.set(u.restarted, value)
		}
	}
	var errs []error
	for _, p := range properties {
		if k, ok := u.declared[p.Key]; ok {
			errs = append(errs, u.addDeclared(k, p))
		} else if java, ok := u.java[p.Key]; ok {
			u.addUnsupported(java, p)
		} else {
			errs = append(errs, u.addUnknown(p.Key))
		}
	}
	return errors.Join(errs...)
}

func (u *updatePlan) addDeclared(k Key, p Property) error {
	if k.Group == "TLS" { // A request must not be able to weaken the next start.
		return fmt.Errorf("%s: cannot be changed at run time; change the file and restart", k.Name)
	}
	before := k.text(u.restarted)
	if !k.set(u.restarted, p.Value) {
		return &ValueError{"update", p.Line, p.Key, p.Value, k.Want()}
	}
	value := k.text(u.restarted)
	if k.form == "host" {
		if err := checkHost(k.Name, value); err != nil {
			return err
		}
	}
	switch {
	case value == before:
		return nil
	case k.Apply == Startup:
		return startupError(k)
	case k.Apply == Hot:
		k.set(u.next, value)
		u.outcome.Applied = append(u.outcome.Applied, k.Name)
	case value == k.text(u.next): // A pending change is withdrawn.
		delete(u.inactive, k.Name)
	default:
		u.inactive[k.Name] = value
		u.outcome.AfterRestart = append(u.outcome.AfterRestart, k.Name)
	}
	u.write[k.Name] = value
	return nil
}

func (u *updatePlan) addUnsupported(java JavaKey, p Property) {
	u.outcome.NoEffect = append(u.outcome.NoEffect, p.Key)
	// Keys of other classes are not saved: an embedded controller would read them unchecked.
	if slices.Contains(u.listed, java.Class) {
		u.inactive[p.Key] = p.Value
		u.write[p.Key] = p.Value
	}
}

func (u *updatePlan) addUnknown(key string) error {
	u.unknownKeys++
	if u.unknownKeys > maxUnknownKeys {
		return nil
	}
	if _, foreign := u.foreign[key]; !foreign {
		if near := u.nearest(key); near != "" {
			return fmt.Errorf("%s: unknown key; did you mean %s?", quoteOdd(key), near)
		}
	}
	u.outcome.Unknown = append(u.outcome.Unknown, quoteOdd(key))
	return nil
}

package change

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"time"
)

// errAnswered ends the run of a command that has asked.
var errAnswered = errors.New("the question is answered, and the change must be planned again")

// Dialog gives a command line the rule of Terms. An answer may take long, so the command then runs
// again from its start, and passes its question if that is still the one that was answered. A
// command must therefore change nothing before its question, and must return or wrap the error of
// Confirm.
type Dialog struct {
	// Began is the time from which the relative times of a command count in all its runs.
	Began time.Time
	// Shown has the terms of the question that was answered, or is nil.
	Shown *Terms

	mu sync.Mutex
	// held is the output of a repeated run up to its question. The person has read it before.
	held    []heldOutput
	holding bool
}

type heldOutput struct {
	to   io.Writer
	text []byte
}

// Converse runs a command until it ends otherwise than by the answer to a question.
func Converse(command func(*Dialog) error) error {
	d := &Dialog{Began: time.Now()}
	for {
		err := command(d)
		d.release(true)
		if !errors.Is(err, errAnswered) {
			return err
		}
		d.holding = true
	}
}

// Confirm returns nil if a change may be made now. Otherwise it calls ask, whose error means no. An
// empty question needs no answer.
func (d *Dialog) Confirm(question string, terms Terms, ask func(question string) error) error {
	verdict := terms.Review(d.Shown)
	if verdict == Agreed || question == "" {
		d.release(false)
		return nil
	}
	d.release(true)
	if err := ask(strings.TrimSpace(verdict.Remark() + "\n" + question)); err != nil {
		return err
	}
	d.Shown = &terms
	return errAnswered
}

// Output returns the writer for one run. What a repeated run prints before its question appears
// only if it asks again, or does not get there.
func (d *Dialog) Output(w io.Writer) io.Writer {
	if d.Shown == nil {
		return w
	}
	return repeatedOutput{d, w}
}

type repeatedOutput struct {
	dialog *Dialog
	to     io.Writer
}

func (o repeatedOutput) Write(text []byte) (int, error) {
	d := o.dialog
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.holding {
		return o.to.Write(text)
	}
	d.held = append(d.held, heldOutput{o.to, bytes.Clone(text)})
	return len(text), nil
}

func (d *Dialog) release(prints bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if prints {
		for _, h := range d.held {
			_, _ = h.to.Write(h.text) // The command's next output meets the same error.
		}
	}
	d.held = nil
	d.holding = false
}

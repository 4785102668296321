package mqadmin

import "github.com/castor-mq/castor/app/cli"

// A command states its result twice, and one of the two is printed: printf writes only without --json,
// and the functions of this file only with it. A table does both from the same cells.

// wantsJSON does not give the option an effect.
func (t *tool) wantsJSON() bool {
	_, ok := t.opts.given[jsonOption.key()]
	return ok
}

// printJSON prints a result, or one item of a stream, as a line of JSON.
func (t *tool) printJSON(v any) {
	if t.wantsJSON() {
		t.opts.read[jsonOption.key()] = true
		t.write(cli.JSONLine(v))
	}
}

// collect adds an item to the array of listing.
func (t *tool) collect(item cli.Object) {
	if t.wantsJSON() {
		t.items = append(t.items, item)
	}
}

// listing returns a command that prints what run collects as one array. It prints no empty array after a
// failure or an interrupt, because that would say that there is nothing.
func listing(run func(*tool) error) func(*tool) error {
	return func(t *tool) error {
		t.items = nil
		err := run(t)
		isComplete := err == nil && t.ctx.Err() == nil
		if len(t.items) > 0 || isComplete {
			t.printJSON(t.items)
		}
		return err
	}
}

// remarkf prints a line that Apache's tool puts between its results. With --json it is a warning.
func (t *tool) remarkf(format string, args ...any) {
	if t.wantsJSON() {
		t.warnf(format, args...)
	}
	t.printf(format+"\n", args...)
}

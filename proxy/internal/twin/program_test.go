package twin

import (
	"fmt"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// The kinds of consumer. The applications of the last three also send through gRPC.
const (
	push       = "push"
	orderly    = "orderly"
	litePull   = "lite-pull"
	broadcast  = "broadcast"
	pop        = "pop"
	orderedPop = "ordered-pop"
	simple     = "grpc"
	fifo       = "grpc-fifo"
	liteTopics = "lite-topics"
)

const maxQueues = 3

var (
	kinds   = []string{push, orderly, litePull, broadcast, pop, orderedPop, simple, fifo, liteTopics}
	filters = []filter{"*", "a", "b", "a||b", "lane = 'a'", "lane IN ('a', 'b')", "lane IS NULL OR lane <> 'a'"}
)

// filter is a list of tags, or an SQL92 expression. A message's property "lane" repeats its tag.
type filter string

func (f filter) isSQL() bool { return strings.HasPrefix(string(f), "lane") }

func (f filter) kind() string {
	if f.isSQL() {
		return "SQL92"
	}
	return "TAG"
}

func (f filter) tags() []string {
	if f == "*" || f.isSQL() {
		return nil
	}
	return strings.Split(string(f), "||")
}

// passes is the check that a client repeats on each message of an answer.
func (f filter) passes(tag string) bool { return f.tags() == nil || slices.Contains(f.tags(), tag) }

// wants reports whether a broker should deliver a message.
func (f filter) wants(tag string) bool {
	if !f.isSQL() {
		return f.passes(tag)
	}
	return strings.Contains(string(f), "'"+tag+"'") != strings.Contains(string(f), "<>")
}

type program struct {
	kind   string
	filter filter
	batch  int // The size of an ordered pop.
	steps  []step
}

func (p program) pushes() bool { return p.kind == push || p.kind == orderly || p.kind == broadcast }
func (p program) pulls() bool  { return p.pushes() || p.kind == litePull }
func (p program) popsInOrder() bool {
	return p.kind == orderedPop || p.kind == fifo || p.kind == liteTopics
}
func (p program) usesGRPC() bool { return p.kind == simple || p.kind == fifo || p.kind == liteTopics }

// count adds the kind of a program and the verbs of its steps to a tally.
func (p program) count(tally map[string]int) {
	tally[p.kind]++
	for _, s := range p.steps {
		tally[s.verb]++
		if s.during != nil {
			tally[s.during.verb]++
		}
	}
}

// step is one action. Any step can follow any other, so that a program can be shrunk. It does nothing if it
// lacks its object, such as an open transaction.
type step struct {
	verb             string
	how              string
	member, queue, n int
	tags             []string
	during           *step // What happens in the middle of the step, such as while a request is held.
}

func (s step) String() string {
	text := fmt.Sprintf("%s %s m%d q%d n%d %q", s.verb, s.how, s.member, s.queue, s.n, s.tags)
	if s.during != nil {
		text += " " + s.during.String()
	}
	return "(" + strings.NewReplacer("  ", " ", " m0", "", " q0", "", " n0", "", " []", "").Replace(text) + ")"
}

// oneOf draws evenly, whereas rapid.SampledFrom prefers the first values.
func oneOf[T any](t *rapid.T, values ...T) T {
	n := 0
	for i := 1; i < 4*len(values); i *= 2 {
		if rapid.Bool().Draw(t, "bit") {
			n += i
		}
	}
	return values[n%len(values)]
}

// A verb that is repeated here is drawn more often.
var (
	changes = strings.Fields("subscribe subscribe subscribe permit enable queues reset skip recreate join leave")
	verbs   = append(strings.Fields(`send send send send send send read read read read read hold hold hold
		finish finish finish finish fail reset decide decide reconnect lock open open regroup`), changes...)
	moves = []string{"reset", "reset", "skip"}
	// ownVerbs holds the further verbs of each kind.
	ownVerbs = map[string]string{
		push: "clone clone late late suspend", orderly: "clone clone late late suspend",
		litePull: "clone clone late late seek seek seek", broadcast: "suspend",
		pop: "clone", orderedPop: "clone", simple: "clone", fifo: "clone", liteTopics: "seek seek postpone postpone",
	}
)

func drawStep(t *rapid.T, among []string) step {
	s := step{verb: oneOf(t, among...)}
	tags := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) string { return oneOf(t, "a", "b", "a", "b", "c", "") }), 1, 4)
	switch s.verb {
	case "send":
		s.how = oneOf(t, "plain", "plain", "plain", "batch", "batch", "half", "half", "delayed", "timer", "recalled")
		s.queue, s.tags = oneOf(t, 0, 0, 0, 1, 1, 2), tags.Draw(t, "tags")
	case "read":
		s.member, s.n = oneOf(t, 0, 0, 1), oneOf(t, 0, 0, 1, 2)
	case "hold":
		s.tags = tags.Draw(t, "tags")
		s.during = new(drawStep(t, append([]string{"decide", "open", "open"}, changes...)))
	case "fail":
		s.tags = tags.Draw(t, "tags")
	case "postpone":
		s.n = oneOf(t, 1, 2, 3)
	case "suspend":
		s.how, s.tags = oneOf(t, "briefly", "briefly", "long"), tags.Draw(t, "tags")
		s.during = new(drawStep(t, moves))
	case "late":
		s.how, s.tags = oneOf(t, "continue", "restart"), tags.Draw(t, "tags")
		s.during = new(drawStep(t, moves))
	case "seek":
		s.how = oneOf(t, "running", "job", "job-after-pull")
		s.queue, s.n = oneOf(t, 0, 0, 1), oneOf(t, 0, 1, 2, 4)
		s.during = drawOptional(t, moves)
	case "clone":
		s.how, s.n = oneOf(t, "save", "restore", "restore-stopped", "restore-stopped"), oneOf(t, 0, 0, 1)
		s.during = drawOptional(t, moves)
	case "skip":
		s.how = oneOf(t, "true", "true", "false")
	case "finish":
		s.how = oneOf(t, "ack", "ack", "retry", "retry", "extend", "bury")
	case "decide":
		s.how = oneOf(t, "commit", "commit", "rollback")
	case "subscribe":
		s.how, s.n = string(oneOf(t, filters...)), oneOf(t, 0, 1)
	case "permit":
		s.n = oneOf(t, 6, 4, 2)
	case "enable":
		s.how = oneOf(t, "true", "false")
	case "queues":
		s.queue, s.n = oneOf(t, 1, 2, maxQueues), oneOf(t, 1, 2, maxQueues)
	case "reset":
		s.how = oneOf(t, "first", "last", "time", "offset", "offset")
		s.queue, s.n = oneOf(t, 0, 0, 1), oneOf(t, 0, 0, 1, 2)
	case "leave":
		s.member, s.how = oneOf(t, 0, 1), oneOf(t, "goodbye", "crash")
	case "join", "reconnect", "lock":
		s.member = oneOf(t, 0, 1, 1)
	}
	return s
}

func drawOptional(t *rapid.T, among []string) *step {
	if oneOf(t, true, false) {
		return nil
	}
	return new(drawStep(t, among))
}

func programs(kinds []string) *rapid.Generator[program] {
	return rapid.Custom(func(t *rapid.T) program {
		p := program{kind: oneOf(t, kinds...), filter: oneOf(t, filters...), batch: oneOf(t, 1, 1, 3)}
		if p.kind == liteTopics { // Their consumers have no filter.
			p.filter = "*"
		}
		among := append(strings.Fields(ownVerbs[p.kind]), verbs...)
		steps := rapid.SliceOf(rapid.Custom(func(t *rapid.T) step { return drawStep(t, among) }))
		for range 4 { // A drawn slice has five elements on average.
			p.steps = append(p.steps, steps.Draw(t, "steps")...)
		}
		return p
	})
}

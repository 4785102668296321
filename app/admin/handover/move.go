package handover

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

const (
	// clientRouteLife is a client's pollNameServerInterval, and a send's timeout with a margin.
	clientRouteLife = 35 * time.Second
	// proxyRouteLife is topicRouteServiceCacheRefreshSeconds of Apache's proxy. It comes on top, because
	// only a client's request makes the proxy ask.
	proxyRouteLife = 20 * time.Second
	// slowPlans is how often the first plan is repeated after a timeout.
	slowPlans = 3
	// nameServerTimeout is the time in which a name server must answer to take part in a rescue.
	nameServerTimeout = 2 * time.Second
)

// MoveOptions say which topics move, and where.
type MoveOptions struct {
	Options
	Topics []string // The topics to move.
	To     []string // The broker groups that are to take all sends.
	// From takes the place of Topics. All topics that have moved to these broker groups go back, or to To.
	From      []string
	SkipUsers []string // These users are neither copied nor compared. "*" means all.
	DryRun    bool     // The plan is shown, and nothing is changed.

	self        string   // The command's own user, which every broker group has.
	nameServers []string // All that the command was given, whether or not they answer.
}

// Move shows a plan, asks the operator, and moves the sends of some topics.
func (run *Runner) Move(ctx context.Context, o MoveOptions) error {
	o.Topics = sortedSet(o.Topics)
	o.To = sortedSet(o.To)
	o.self = run.Client.Credentials.AccessKey
	o.nameServers = run.Client.NameServers
	limited, cancel := context.WithTimeout(ctx, nameServerTimeout)
	defer cancel()
	reader, silent := run.WithoutSilentNameServers(limited)
	names, err := chooseNameServers(o.nameServers, o.Failed, silent)
	if err != nil {
		return err
	}
	o.Failed = except(o.Failed, o.nameServers) // From here on it names only broker groups.
	if err := cmp.Or(reader.Client.RequireInside(ctx), o.checkMove()); err != nil {
		return err
	}
	failures := map[string]*failure{}
	for _, name := range o.Failed {
		failures[name] = &failure{reason: "-without names it"}
	}
	batches, err := reader.batches(ctx, o)
	for _, to := range slices.Sorted(maps.Keys(batches)) {
		o.To = strings.Split(to, ",")
		o.Topics = batches[to]
		m := &move{
			Runner: run.withNameServers(names.answering), MoveOptions: o, required: names.required,
			id: rand.Text(), failures: failures, interrupted: ctx.Err,
		}
		err = errors.Join(err, m.run(ctx))
	}
	return err
}

// nameServerChoice says which name servers a move asks.
//
// A name server that misses a move keeps an outdated record, and may keep sends paused. So an
// ordinary move needs them all, unless the operator gives one up. A rescue cannot wait for that,
// because the same failure may have taken a broker group and a name server.
type nameServerChoice struct {
	// required has all name servers that -without does not name.
	required []string
	// answering has those of required that have answered at once. It has all of them if none has.
	answering []string
}

// chooseNameServers fails if the operator wants to go without a name server that answers.
func chooseNameServers(all, without, silent []string) (nameServerChoice, error) {
	required := except(all, without)
	if running := except(except(all, required), silent); len(running) > 0 {
		return nameServerChoice{}, fmt.Errorf("-without: the name server %s is running", running[0])
	}
	if len(silent) == len(all) {
		return nameServerChoice{required: required, answering: required}, nil
	}
	return nameServerChoice{required: required, answering: except(required, silent)}, nil
}

func (o *MoveOptions) checkMove() error {
	if (len(o.Topics) == 0) == (len(o.From) == 0) {
		return errors.New("name either the topics, or in -from the broker groups that all moved topics are to leave")
	}
	if len(o.To)+len(o.From) == 0 {
		return errors.New("name the broker groups in -to")
	}
	for _, name := range slices.Concat(o.Failed, o.From) {
		if slices.Contains(o.To, name) {
			return fmt.Errorf("%q is both in -to and in -without or -from", name)
		}
	}
	if others := except(o.Ordered, o.Topics); len(o.From) == 0 && len(others) > 0 {
		return fmt.Errorf("-ordered: %q is none of the topics to move", others[0])
	}
	return o.Check()
}

// move carries out one batch of the command, which has the topics with the same targets.
type move struct {
	// Runner is the move's own. Its client begins with the name servers that answer, and is replaced
	// when the move needs others. No other batch or command sees that.
	*Runner
	MoveOptions
	// required is nameServerChoice.required.
	required []string
	// id marks the records that this move writes, so that it notices when another has taken over.
	id string
	// plan is the latest plan. It is nil before the first survey.
	plan *movePlan
	// failures has the broker groups that take no sends. All batches share it.
	failures map[string]*failure
	// owned has the topics whose records have had the id.
	owned []string
	// interrupted fails once the operator has interrupted the command.
	interrupted func() error
}

// run first rescues the topics whose sends fail, and then moves the others.
func (m *move) run(ctx context.Context) error {
	if err := m.makeFirstPlan(ctx); err != nil {
		return err
	}
	if m.RouteWait == 0 {
		m.RouteWait = clientRouteLife
		if m.plan.mayUseApacheProxy() {
			m.RouteWait += proxyRouteLife
		}
	}
	var err error
	// Closing the gaps of earlier rescues can take long and ask questions. While sends go to a failed
	// broker group, it is left to a later run.
	hasFailingSends := slices.ContainsFunc(m.plan.moves, func(t *topicMove) bool { return len(t.stuck) > 0 })
	if !hasFailingSends {
		err = adminclient.ForEach(m.plan.topics, func(use *topicUse) error { return m.closeGaps(ctx, use) })
	}
	err = errors.Join(err, m.rescue(ctx))
	if len(m.Topics) == 0 {
		return err
	}
	if len(m.Topics) < len(m.plan.topics) {
		m.Printf("This leaves %q.\n", m.Topics)
	}
	m.plan = m.planFor(m.Topics)
	return errors.Join(err, m.moveGradually(ctx))
}

// makeFirstPlan outlasts a slow server, which must not end a command that is to resume sends.
func (m *move) makeFirstPlan(ctx context.Context) error {
	err := m.makePlan(ctx)
	for i := 0; i < slowPlans && errors.Is(err, context.DeadlineExceeded); i++ {
		m.Printf("Waiting: %v.\n", err)
		err = m.makePlan(ctx)
	}
	return err
}

// needsAllNameServers reports whether the plan must wait for the required name servers that were
// silent, and may just be slow. Beside a failed broker group, two plans need not: one that only
// undoes moves, because that resumes sends, and one without moves, which would delay the next batch.
func (p *movePlan) needsAllNameServers() bool {
	movesSends := slices.ContainsFunc(p.moves, func(t *topicMove) bool { return !t.undoes })
	return len(p.failures) == 0 || movesSends
}

// moveGradually is the move of topics that take sends, and so can wait for their clients.
func (m *move) moveGradually(ctx context.Context) error {
	if len(m.Client.NameServers) < len(m.required) && m.plan.needsAllNameServers() {
		m.Runner = m.withNameServers(m.required)
		if err := m.makeFirstPlan(ctx); err != nil {
			return err
		}
	}
	m.printPlan()
	if len(m.plan.refusals) > 0 {
		return errors.New("nothing was changed, for the reasons above")
	} else if len(m.plan.moves) == 0 {
		return nil
	}
	if err := m.checkHoldable(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w; -ignore gives up the order for a consumer group", err)
	} else if m.DryRun {
		m.Printf("This was a dry run.\n")
		return nil
	}
	question := "Move the sends?"
	if ordered := topicNames(filter(m.plan.moves, (*topicMove).needsHold)); len(ordered) > 0 && !m.NoHold {
		question = fmt.Sprintf("Move the sends, and let those to %q fail for up to %v?", ordered, m.pause())
	}
	if err := m.confirm(question); err != nil {
		return err
	}
	err := m.carryOut(ctx)
	if errors.Is(err, ErrChanged) {
		return ErrChanged
	} else if err != nil {
		m.printWaysOut(context.WithoutCancel(ctx))
	}
	return err
}

func (m *move) makePlan(ctx context.Context) error {
	s, err := m.survey(ctx)
	if err == nil {
		m.plan = planMove(s, m.MoveOptions)
		m.lacksNames = len(m.plan.absentNames) > 0
	}
	return err
}

// planFor plans some of the topics of the last survey.
func (m *move) planFor(topics []string) *movePlan {
	o := m.MoveOptions
	o.Topics = topics
	return planMove(m.plan.moveSurvey, o)
}

// mayUseApacheProxy also suspects a proxy inside a broker, which leaves no sign, where order is at stake.
func (p *movePlan) mayUseApacheProxy() bool {
	return p.hasApacheProxy || slices.ContainsFunc(p.moves, func(t *topicMove) bool {
		return slices.ContainsFunc(t.hosts, func(name string) bool {
			return !p.groups[name].IsCastor && t.configs[name].Attributes[schema.MessageType] == "FIFO"
		})
	})
}

func (m *move) carryOut(ctx context.Context) error {
	if err := m.undo(ctx, filter(m.plan.moves, func(t *topicMove) bool { return t.undoes })); err != nil {
		return err
	}
	if err := m.open(ctx); err != nil || len(m.plan.moves) == 0 {
		return err
	}
	if err := m.shift(ctx, filter(m.plan.moves, (*topicMove).isUnordered), false); err != nil {
		return err
	}
	drained := filter(m.plan.moves, func(t *topicMove) bool { return t.isOrdered() && t.record.Drained })
	if err := m.shiftOrdered(ctx, drained, true); err != nil {
		return err
	}
	ordered := filter(m.plan.moves, (*topicMove).needsHold)
	if err := m.shiftOrdered(ctx, ordered, m.NoHold); err != nil {
		return err
	}
	if len(ordered) == 0 || m.NoHold { // Otherwise the pause has taken that long.
		m.Printf("Waiting %v for the producers to learn the new route.\n", m.RouteWait)
		clock.Sleep(ctx, m.Client.Clock, m.RouteWait)
	}
	// A slave of Apache that has become master meanwhile may have lacked the change.
	if err := m.shift(ctx, m.plan.moves, false); err != nil {
		return err
	}
	return m.finish(ctx)
}

func (m *move) finish(ctx context.Context) error {
	routed := m.hideFailed(ctx)
	if err := m.record(ctx, m.plan.moves, adminclient.MoveDone); err != nil {
		return err
	}
	m.Printf("The sends of %q have moved to %s. castor topic show tells what is left in the old queues.\n",
		topicNames(m.plan.moves), strings.Join(m.To, ", "))
	m.Section("Warning: producers still try a failed broker group. This stops that, for all its topics", routed)
	for _, t := range m.plan.moves {
		m.Section("Warning", t.describeUncommitted())
	}
	m.printWayBack("The way back")
	return nil
}

// record stores the stage that some moves enter. It never lowers one. The first record of a topic takes
// its move over from any other command, which stops at its next record.
func (m *move) record(ctx context.Context, moves []*topicMove, stage adminclient.MoveStage) error {
	return m.Retry(ctx, m.Options, func() error { return m.tryRecord(ctx, moves, stage) })
}

func (m *move) tryRecord(ctx context.Context, moves []*topicMove, stage adminclient.MoveStage) error {
	stored, err := m.checkOwned(ctx)
	for i := 0; err == nil && i < len(moves); i++ {
		t := moves[i]
		if now := stored[t.name]; now.Run != m.id && now.Version != t.last.Version {
			return ErrChanged
		}
		t.record.Stage = max(t.record.Stage, stage)
		t.record.Run = m.id
		t.record.Version = stored[t.name].Version + 1
		t.record.AtMs = m.Client.Clock.Now().UnixMilli()
		if err = m.Client.PutMove(ctx, t.name, t.record); err == nil {
			m.owned = sortedSet(m.owned, []string{t.name})
		}
	}
	return err
}

func (m *move) checkOwned(ctx context.Context) (map[string]adminclient.Move, error) {
	stored, err := m.Client.Moves(ctx, m.Topics...)
	if err == nil && slices.ContainsFunc(m.owned, func(topic string) bool { return stored[topic].Run != m.id }) {
		err = ErrChanged
	}
	return stored, err
}

// shift lets the targets take the sends, and then no other broker group. paused says that the name
// servers hide the writable queues of these topics meanwhile.
func (m *move) shift(ctx context.Context, moves []*topicMove, paused bool) error {
	for _, t := range moves {
		if err := m.Retry(ctx, m.Options, func() error { return m.settleTargetMarkers(ctx, t) }); err != nil {
			return err
		}
	}
	opened, closed, lists := planShift(moves, m.To)
	if err := m.change(ctx, moves, adminclient.MoveSwitching, paused, lists, opened, closed); err != nil {
		return err
	}
	return m.Retry(ctx, m.Options, func() error { return m.leaveMarkers(ctx, moves) })
}

// planShift returns the queues that open and those that close when the sends pass to some targets.
// lists has the new fixed list of queues of each topic whose list changes. An empty one is deleted.
func planShift(moves []*topicMove, targets []string) (opened, closed Placement, lists map[string]string) {
	opened = Placement{}
	closed = Placement{}
	lists = map[string]string{}
	for _, t := range moves {
		queues := map[string]int32{}
		for name, config := range t.configs {
			// Queues that the plan shows as closed may not be. A source may have a new master that
			// lacks an earlier run's change, and a closing.Marker changes only the route.
			mayTakeSends := IsWritable(config.Perm) || slices.Contains(t.record.From, name) || t.markers[name]
			if slices.Contains(targets, name) {
				opened.Add(name, config, config.Perm|rocketmq.PermReadWrite)
				queues[name] = config.WriteQueueNums
			} else if mayTakeSends {
				closed.Add(name, config, config.Perm&^rocketmq.PermWrite)
			}
		}
		if hadList := t.record.List != ""; hadList {
			lists[t.name] = adminclient.OrderList(queues)
		} else if t.needsList { // Its list has only served to pause the sends. See needsList.
			lists[t.name] = ""
		}
	}
	return opened, closed, lists
}

// change records a stage, makes the placements in turn, and then replaces the fixed lists of queues.
func (m *move) change(
	ctx context.Context, moves []*topicMove, stage adminclient.MoveStage, paused bool,
	lists map[string]string, placements ...Placement,
) error {
	o := m.Options
	o.guard = func() error {
		if stage == adminclient.MoveHolding && m.interrupted() != nil { // An interrupt ends a pause between requests.
			return m.interrupted()
		}
		_, err := m.checkOwned(ctx)
		return err
	}
	err := m.Retry(ctx, o, func() error { return m.tryRecord(ctx, moves, stage) })
	for i := 0; err == nil && i < len(placements); i++ {
		for name := range m.failures {
			delete(placements[i], name)
		}
		err = m.Place(ctx, o, placements[i], paused)
	}
	if err != nil {
		return err
	}
	return m.Retry(ctx, o, func() error { return m.PutOrderLists(ctx, lists) })
}

func (m *move) confirm(question string) error {
	if m.Yes {
		return nil
	}
	return m.Confirm(question)
}

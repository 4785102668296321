package change

import (
	"slices"

	"github.com/castor-mq/castor/app/admin/planner"
)

// Policy says how a tool makes its changes.
//
// Castor's own tools begin no change unless it will reach every broker group. They mark the broker
// groups of a new topic before it opens on any, so that a repetition finishes it just there, and give
// consumer groups offsets in new queues. Their deletion of a topic succeeds although a name server is
// down or refuses the tool, if the topic soon leaves the route.
type Policy struct {
	// likeApache means that the tool sends only the requests of Apache's tool. The running broker
	// groups get a change, and the error names the others. A request for an LMQ is sent without a
	// plan, because brokers change none.
	likeApache bool
	// waivers has the refusals of the planner that do not stop the tool.
	waivers []waiver
}

// The policies.
var (
	// Castor is the policy of the commands of castor, and of the console.
	Castor = &Policy{
		waivers: []waiver{
			// The flags are valid, and some of Apache's brokers take longer names.
			{OfGroup, drop, rules{planner.Invalid}},
			// An interrupted creation is finished in any case.
			{Creation, warn, rules{planner.MovesKeys, planner.MovesValues}},
			{Forced, warn, rules{planner.HidesQueues, planner.MovesKeys}},
		},
	}
	// Mqadmin is the policy of mqadmin. Scripts for Apache's tool rely on the success of its requests.
	Mqadmin = &Policy{
		likeApache: true,
		waivers: []waiver{
			{always, drop, rules{planner.Invalid, planner.Unsupported, planner.StaticQueues}},
			{WithOrderList, drop, rules{planner.ExceedsList, planner.OutdatesList}},
			{always, warn, rules{
				planner.UnreadQueues, planner.HidesQueues, planner.MovesKeys, planner.Held, planner.Retiring,
				planner.ExceedsList, planner.OutdatesList, planner.OtherCluster, planner.Unchecked,
			}},
			{TakenByBrokers, warn, rules{planner.MovesValues}},
		},
	}
)

// Case is a fact about a change on which a waiver can depend.
type Case int

// The cases.
const (
	always         Case = iota
	OfGroup             // It changes a consumer group.
	Creation            // It creates a topic.
	Forced              // The operator has given -force.
	WithOrderList       // The topic's fixed list of queues is written after it.
	TakenByBrokers      // It is a list of topics that no broker would refuse for the keys that it holds.
)

type rules = []planner.Rule

// waiver lifts the refusals of some rules in one case.
type waiver struct {
	when   Case
	effect effect
	rules  rules
}

type effect int

const (
	drop effect = iota // The brokers decide, or the tool satisfies the rule in another way.
	warn               // The refusal becomes a warning.
)

// Review removes from a plan the refusals that the tool waives, always or in the given cases.
func (p *Policy) Review(plan *planner.Plan, cases ...Case) {
	var refusals, waived []planner.Finding
	for _, f := range plan.Refusals {
		i := slices.IndexFunc(p.waivers, func(w waiver) bool {
			applies := w.when == always || slices.Contains(cases, w.when)
			return applies && slices.Contains(w.rules, f.Rule)
		})
		switch {
		case i < 0:
			refusals = append(refusals, f)
		case p.waivers[i].effect == warn:
			waived = append(waived, f)
		}
	}
	plan.Refusals = refusals
	plan.Warnings = append(waived, plan.Warnings...)
}

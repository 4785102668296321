package change

import (
	"slices"

	"github.com/castor-mq/castor/internal/app/admin/planner"
)

// Policy says how one tool differs from the others. Each difference is in a release, and scripts
// rely on it.
type Policy struct {
	// waivers has the refusals of the planner that do not stop the tool.
	waivers []waiver
	// needsAllGroups means that no change begins unless it will reach every broker group. Otherwise
	// the running groups get it, and the error names the others.
	needsAllGroups bool
	// deletesGroupInPart exempts the deletion of a consumer group, which otherwise needs all broker
	// groups with any tool.
	deletesGroupInPart bool
	// writesPlaceholders means that the broker groups of a new topic are marked before it opens on
	// any, so that a repetition finishes it just there. Otherwise a request for a topic spreads to
	// every broker group that may have it.
	writesPlaceholders bool
	// deletesGroupTopics means that the retry topic and the dead letters go with a consumer group.
	// Castor's brokers delete the retries with the offsets in any case.
	deletesGroupTopics bool
	// awaitsRoute means that the deletion of a topic succeeds although a name server is down or
	// refuses the tool, if the topic soon leaves the route.
	awaitsRoute bool
	// passesLMQs means that a request for an LMQ is sent without a plan. Brokers change none.
	passesLMQs bool
}

// The policies of the tools. One more difference lies in what they send: Editor.Write gives consumer
// groups offsets in new queues, and Editor.PutTopics, which has only the requests of Apache's tool,
// does not.
var (
	// Castor is the policy of castor topic, consumer, user and quota.
	Castor = &Policy{
		needsAllGroups: true, writesPlaceholders: true, deletesGroupTopics: true, awaitsRoute: true,
		waivers: []waiver{
			{always, drop, rules{planner.Unsupported}},
			// The flags are valid, and some of Apache's brokers take longer names.
			{OfGroup, drop, rules{planner.Invalid}},
			// An interrupted creation is finished in any case.
			{Creation, warn, rules{planner.MovesKeys, planner.MovesValues}},
			{Forced, warn, rules{planner.HidesQueues, planner.MovesKeys}},
		},
	}
	// Apply is the policy of castor apply.
	Apply = &Policy{
		needsAllGroups: true, writesPlaceholders: true, deletesGroupTopics: true,
		waivers: []waiver{{always, warn, rules{planner.OutdatesList}}},
	}
	// Mqadmin is the policy of mqadmin. Scripts for Apache's tool rely on the success of its requests.
	Mqadmin = &Policy{
		deletesGroupInPart: true, deletesGroupTopics: true, passesLMQs: true,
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
	// Console is the policy of the console, where a person can accept most other refusals too.
	Console = &Policy{
		waivers: []waiver{
			{always, drop, rules{planner.Unsupported}},
			// Only the name can be invalid, and some of Apache's brokers take longer ones.
			{OfGroup, drop, rules{planner.Invalid}},
			{always, warn, rules{planner.Unchecked, planner.StaticQueues}},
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

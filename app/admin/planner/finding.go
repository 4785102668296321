package planner

import (
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// Rule names the reason for a finding.
type Rule string

// The rules. All but Overridden refuse a change.
const (
	Invalid      Rule = "invalid"       // A broker would refuse the definition.
	Unsupported  Rule = "unsupported"   // A broker may refuse it, depending on its make and its state.
	StaticQueues Rule = "static-queues" // A broker refuses or ignores other numbers for a static topic.
	UnreadQueues Rule = "unread-queues" // Producers would send to queues that no consumer reads.
	HidesQueues  Rule = "hides-queues"  // Queues with messages would no longer be read.
	MovesKeys    Rule = "moves-keys"    // New messages could overtake older ones of their key.
	MovesValues  Rule = "moves-values"  // A key of a compacted topic would get two values.
	Held         Rule = "held"          // castor group is working on the topic.
	Retiring     Rule = "retiring"      // The broker group is being retired.
	ExceedsList  Rule = "exceeds-list"  // The fixed list would name queues that do not exist.
	OutdatesList Rule = "outdates-list" // The queues would change without their fixed list.
	OtherCluster Rule = "other-cluster" // The sends of another cluster's topic would move.
	Unchecked    Rule = "unchecked"     // Another rule needs something that could not be read.
	Overridden   Rule = "overridden"    // A setting is stored, but something else decides.
)

// Sentence is a text for people. The console finds its translation by Format.
type Sentence struct {
	Format string
	Args   []any // Each is a name, a number, an error or a Clause.
}

// Clause is a part of a Sentence that needs a translation of its own.
type Clause string

func say(format string, args ...any) Sentence { return Sentence{format, args} }

// String returns the English text.
func (s Sentence) String() string { return fmt.Sprintf(s.Format, s.Args...) }

// Finding is a refusal or a warning.
type Finding struct {
	Rule Rule
	Key  adminclient.Key
	// Path leads to the value within its definition, by the names in a file of castor apply.
	Path []string
	Text Sentence
}

// String names the definition, and says what is wrong with it.
func (f Finding) String() string { return fmt.Sprintf("%.400v: %v", f.Key, f.Text) }

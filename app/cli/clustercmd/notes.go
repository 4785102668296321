package clustercmd

import (
	"slices"

	"github.com/castor-mq/castor/app/admin/planner"
)

// notes say which of the settings that a command shows are not in force.
type notes []string

func (n *notes) add(overrides []planner.Sentence) {
	for _, s := range overrides {
		if !slices.Contains(*n, s.String()) {
			*n = append(*n, s.String())
		}
	}
}

func (n *notes) text() (text string) {
	for _, line := range *n {
		text += "Note: " + plain(line) + "\n"
	}
	return text
}

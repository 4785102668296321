package clustercmd

import (
	"slices"

	"github.com/castor-mq/castor/internal/admin/find"
	"github.com/castor-mq/castor/internal/admin/planner"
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

// explainNoTrace says why a search may have found no trace in a topic.
func (t *tool) explainNoTrace(report *find.Report, topic string) {
	if slices.ContainsFunc(report.Traces, func(trace find.Trace) bool { return len(trace.Events) == 0 }) {
		t.Notef("tracing is off unless the proxies have grpcTraceTopic=%s, or a remoting client turns it on; "+
			"castor config get grpcTraceTopic shows the proxies", topic)
	}
}

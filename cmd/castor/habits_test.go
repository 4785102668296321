package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheWordsOfOtherToolsLeadToOurs(t *testing.T) {
	for typed, want := range map[string]string{
		"topic ls": "topic list", "topic describe": "topic show", "user rm": "user delete", "host ls": "host list",
		"consumer info": "consumer show", "consumer seek": "consumer reset", "stream ls": "topic", "pub": "produce",
		"group list": "consumer list", "group describe": "consumer show", "topic consume": "consume",
		"group offset-delete": "consumer unsubscribe", "topic add-partitions": "topic update -queues",
		"consumer pause": "consumer update -enabled=false", "consumer next": "consume -group",
		"group info": "consumer show", "group rm": "consumer delete", "config ls": "config get",
		"quota describe": "", // There is no castor quota show.
	} {
		var out strings.Builder
		check.Equal(t, "the exit code of "+typed, program().Main(t.Context(), strings.Fields(typed), &out, &out), 2)
		var got string
		if hint := regexp.MustCompile(`did you mean "castor (.*)"\?`).FindStringSubmatch(out.String()); hint != nil {
			got = hint[1]
		}
		check.Equal(t, "the hint for "+typed, got, want)
		in := program().Resolve(strings.Fields(want))
		for _, word := range in.Args {
			name, _, _ := strings.Cut(strings.TrimPrefix(word, "-"), "=")
			check.Equal(t, want+" has its flag", in.Flags(t.Context()).Lookup(name) != nil, true)
		}
	}
}

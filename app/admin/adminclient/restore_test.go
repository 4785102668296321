package adminclient

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// keptParts reads words such as a@5, which is a deletion on the group a at second 5. A further letter
// says that the part is emptied, restored or in use.
func keptParts(subject, text string) []Deletion {
	var parts []DeletionPart
	for i, word := range strings.Fields(text) {
		p := DeletionPart{Broker: word[:1], master: Broker{Cluster: "C"}}
		_, _ = fmt.Sscan(strings.TrimRight(word[2:], "eru"), &p.TimeMs)
		p.TimeMs *= 1000
		p.Subject, p.ID, p.State = subject, fmt.Sprint(i), adminext.Kept
		p.Emptied, p.InUse = strings.HasSuffix(word, "e"), strings.HasSuffix(word, "u")
		if strings.HasSuffix(word, "r") {
			p.State = adminext.Restored
		}
		parts = append(parts, p)
	}
	return joinDeletions(parts)
}

func outline(list []Deletion) string {
	var words []string
	for _, d := range list {
		words = append(words, fmt.Sprint(strings.Join(d.Brokers(), ""), "@", d.TimeMs/1000))
	}
	return strings.Join(words, " ")
}

func TestPartsAreJoinedIntoDeletions(t *testing.T) {
	for parts, want := range map[string]string{
		"a@1 b@2 c@60": "abc@1", "a@1 b@62": "b@62 a@1", "a@1 b@2 a@3 b@4": "ab@3 ab@1", "a@1e b@2": "b@2 a@1",
		"a@1 a@1 b@1 b@1": "ab@1 ab@1",
	} {
		check.Equal(t, parts, outline(keptParts("Topic:T", parts)), want)
	}
}

func TestRestorationSelectsItsDeletion(t *testing.T) {
	down := []HistoryGap{{"c", "down"}}
	for _, c := range []struct {
		parts string
		q     RestoreQuery
		gaps  []HistoryGap
		want  string
	}{
		{parts: "a@1 b@2 a@100r b@101", want: "ab@100"},
		{parts: "a@1 b@2 a@100r b@101r", want: "ab@1"},
		{parts: "a@1 b@2 a@100r b@101r", gaps: down, want: "ab@100"},
		{parts: "a@1 b@2 a@100r b@101", q: RestoreQuery{Broker: "a"}, want: "a@1"},
		{parts: "a@1 b@2 a@100", q: RestoreQuery{ID: keptParts("Topic:T", "b@2")[0].ID}, want: "ab@1"},
		{parts: "a@1 a@30", q: RestoreQuery{AtMs: 2000}, want: "a@1"},
		{parts: "a@1", q: RestoreQuery{AtMs: 90_000}},
		{parts: "a@1", q: RestoreQuery{Broker: "b"}},
	} {
		got := ""
		p, err := planRestore(c.q, [][]Deletion{keptParts("Topic:T", c.parts)}, c.gaps)
		if err == nil {
			got = outline(p.Steps)
		}
		check.Equal(t, fmt.Sprint(c), got, c.want)
	}
}

func TestGroupTakesOnlyTheTopicsOfItsOwnDeletion(t *testing.T) {
	lists := [][]Deletion{
		keptParts("Group:G", "a@100 a@130r"), keptParts("Topic:%RETRY%G", "a@10 a@101"),
		keptParts("Topic:%DLQ%G", "a@131"),
	}
	check.Equal(t, "the steps", outline(check.Must(planRestore(RestoreQuery{}, lists, nil)).Steps), "a@101 a@100")
}

func TestWayOnKeepsWhatIsRestoredAlready(t *testing.T) {
	p := check.Must(planRestore(RestoreQuery{}, [][]Deletion{keptParts("Topic:x|y", "a@1r b@2u")}, nil))
	check.Equal(t, "the commands", strings.Join(p.WayOn(), "\n"), "mqadmin deleteTopic -c C -t 'x|y'\n"+
		"castor topic restore 'x|y' -broker a\ncastor topic restore 'x|y' -id "+p.Selected().ID)
}

func TestExpiredMessagesAreALoss(t *testing.T) {
	p := &RestorePlan{Steps: []Deletion{
		{Subject: "Group:G", State: adminext.Restored, Messages: 5, RestoredMessages: 2},
	}}
	check.Equal(t, "the losses", fmt.Sprint(new(Client).lossesAfter(t.Context(), p)),
		"[3 messages of Group:G have not come back, because they have expired.]")
}

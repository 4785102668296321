package console

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

func searchURL(condition string) string { return href("/messages", "topic", "t1", "where", condition) }

func (s shop) firstMatch(condition string) string {
	return captures(`href="(/message\?.*?)"`, s.get(searchURL(condition)))[0]
}

func TestASearchCarriesItsCountsFromPageToPage(t *testing.T) {
	s := startShop(t)
	for i := range pageSize + 10 {
		s.send("t1", 0, fmt.Sprintf(`{"n1":%d}`, i))
	}
	s.send("t1", 0, "text1")
	s.shows(searchURL("body.n1 = 7"), `not JSON.*: 1 .* Offset .* broker-a/0 7 {"n1":7} \S+ Messages examined: 61\.`)
	more := captures(`data-more="(.*?)"`, s.get(searchURL("body.n1 >= 0")))[0]
	s.shows(more, `not JSON.*: 1 .*Message ID \S+ \S+ broker-a/0 9 .* examined: 61. There are no older ones`)
	afterOutage := strings.Replace(more, "false", "true", 1)
	s.hides(s.shows(afterOutage, "did not answer when this search began"), "no older ones", "Search the rest")
	s.shows(strings.Replace(afterOutage, "at=", "at=down/0.5+", 1), "Search the rest")
	s.shows(searchURL("n1 = 7"), `the property "n1" was not found.*No message matches`)
	s.shows(searchURL("n1 = <b>"), `not valid: at character 6`)
	s.shows(searchURL("n1 = 7")+"&seen=x", "link is damaged")
	check.Equal(t, "the tail", s.bodies(searchURL("body.n1 = 7")+"&tail=1"), `{"n1":7}`)
	s.shows("/topic?topic=t1", "Type NORMAL .* Messages in per minute 61.0 ")
	s.shows("/topic?topic=t1&range=24h", `Messages in per minute 2.5 .* \d\d-\d\d \d\d:\d\d `)
	s.shows("/topic?topic=t1&range=x", "x is not a choice for range")
	for _, condition := range []string{"n1 = 7", "body.n2 = 7", "n1 =", "n1 n2", "n1 = 'a", "n1 LIKE 'a'", "1", "#"} {
		s.expectChinese(searchURL(condition) + "&lang=zh")
	}
}

func TestBodiesAreShownInTheirFormat(t *testing.T) {
	s := startShop(t)
	for i, c := range []struct{ body, query, want string }{
		{`{"a":"\u003cb>"}`, "", `Hex { "a": "<b>" }`},
		{"\x08\x07\x12\x03<b>", "", `types are guessed.* 1: 7 2: "<b>"`},
		{"\xff<b>", "&as=protobuf", `not Protobuf.* 00000000 ff 3c 62 3e`},
		{"\x1b<b>", "&as=text", `Hex \\u001b<b>`},
		{strings.Repeat("[", 99) + strings.Repeat("]", 99), "", `first 32 levels.* \[…\]`},
		{strings.Repeat("x", 70_000), "", `first 64 KiB are shown. Download`},
	} {
		s.send("t1", 0, c.body, "n", fmt.Sprint(i))
		s.hides(s.shows(s.firstMatch(fmt.Sprint("n = ", i))+c.query, c.want), "<b>")
	}
	check.Equal(t, "the list", s.bodies(searchURL("n = 2")), "Binary: ff 3c 62 3e")
	s.shows(s.firstMatch("n = 0"), "No trace: tracing is off")
}

func TestAMessageIsSentAgainAfterAQuestion(t *testing.T) {
	s := startShop(t)
	s.send("t1", 0, "b1", message.PropUniqueKey, "ID1")
	s.kill("d1") // Its original is gone.
	button := func(path string) string { return "POST " + captures(`action="(/message/re.*?)"`, s.get(path))[0] }
	line := button(s.firstMatch("TRUE"))
	s.expect(line, "", "Send the message ID1 of t1 to g1 again?")
	s.expect(line, "", "no consumer is online")
	s.expect(line, "confirmed=yes&group=g2", "does not subscribe")
	s.expect(line, "confirmed=yes&group=", "consumer group is empty")
	s.expect(line, "confirmed=yes", "Done")
	s.expect(button("/find?q=d1"), "confirmed=yes", ">Resent<")
	check.Equal(t, "the copies", s.bodies("/messages?topic=%25RETRY%25g1"), "d1 b1")
	check.Equal(t, "the topic", s.bodies("/messages?topic=t1"), "b1")
	check.Equal(t, "to do", s.bodies("/dead/group?group=g1"), "")
}

func TestArrivalsThatCannotBeReadAreUnknown(t *testing.T) {
	for want, offsets := range map[string][]int64{
		"[0 2 0 8] <nil>": {-1, 0, 12, 12}, "[1 4 0 0] <nil>": {15, 16, 25, 25}, "[NaN NaN 3 5] down": {10, -1, 12, 15},
	} {
		counts, err := countArrivals(body.TopicOffset{MinOffset: 10, MaxOffset: 20}, 4, func(i int) (int64, error) {
			if offsets[i] < 0 {
				return 0, errors.New("down")
			}
			return offsets[i], nil
		})
		check.Equal(t, "counts", fmt.Sprint(counts, err), want)
	}
}

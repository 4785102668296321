package cli

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestJSONHasEmptyListsAndNullForWhatIsUnknown(t *testing.T) {
	type sample struct {
		List    []string       `json:"list,nonnil"`
		Table   map[int]string `json:"table"`
		Next    *sample        `json:"next"`
		Text    string         `json:"text,omitempty"`
		Rate    float64        `json:"rate"`
		Time    int64          `json:"lastTimestamp"`
		Offset  int64          `json:"offset"`
		Hidden  string         `json:"-"`
		Unnamed string
	}
	const zero = `{"lastTimestamp":null,"list":[],"next":null,"offset":0,"rate":0,"table":{},"text":null}`
	for want, v := range map[string]any{
		zero: &sample{Hidden: "secret", Unnamed: "secret"},
		`{"lastTimestamp":5,"list":[" <a>\n"],"next":` + zero +
			`,"offset":9223372036854775807,"rate":null,"table":{"1":"b"},"text":"c"}`: Members(sample{
			List: []string{" <a>\n"}, Table: map[int]string{1: "b"}, Next: &sample{Time: -1}, Rate: math.NaN(), Time: 5,
			Text: "c",
		}, Object{"offset": int64(math.MaxInt64)}),
		`["/w==",{"a":1},"1970-01-01T00:00:00Z",null,null]`: []any{
			[]byte{0xff}, json.RawMessage("{\n\"a\": 1}"), time.Unix(0, 0).UTC(), math.Inf(1), OrNull(""),
		},
	} {
		check.Equal(t, "line", JSONLine(v), want+"\n")
	}
}

package clustercmd

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

func parsed(text string) (*draft, error) {
	d := &draft{zone: time.UTC}
	d.Properties = map[string]string{}
	return d, d.parseLine([]byte(text))
}

var badLines = map[string]string{
	`[{"body":"a"}]`: "begin with {", `{"body":`: "ends before", `{"body":"a"`: "ends before",
	`{"body":"a"},`: "text follows", `{"body":"a",}`: "invalid character", `{"body":"a","body":"b"}`: "twice",
	`{"Body":"a"}`: `mean "body"?`, `{"body":null}`: "either", `{"body":"a","bodyBase64":"YQ=="}`: "either",
	`{"bodyBase64":"*"}`: "bodyBase64: illegal", "{\"body\":\"\xe4\"}": "not UTF-8",
	`{"body":"a","keys":["b c"]}`: "without spaces", `{"body":"a","tag":["b"]}`: "tag: the JSON value must",
	`{"body":"a","flag":1.5}`: "not an integer", `{"body":"a","deliverAt":1772366400}`: "13 digits",
	`{"body":"a","properties":[]}`: "must be an object", `{"body":"a","properties":{"p":{}}}`: `"p": the JSON`,
	`{"body":"a","properties":{"p":"\u0001"}}`: "U+0001", `{"body":"a","properties":{"":"v"}}`: "needs a name",
}

func TestBadLinesAreRefused(t *testing.T) {
	for text, want := range badLines {
		if _, err := parsed(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestExportedDeadLetterIsALine(t *testing.T) {
	d, err := parsed(`{"id":"1","topic":"T","broker":"b","offset":0,"storedMs":1,"attempts":17,"flag":0,` +
		`"properties":{"KEYS":"k","RETRY_TOPIC":"T","UNIQ_KEY":"1","p":"v"},"body":"text"}`)
	if got := fmt.Sprintf("%s %v %v", d.Body, d.Properties, err); got != "text map[KEYS:k p:v] <nil>" {
		t.Error(got)
	}
}

func FuzzParseLine(f *testing.F) {
	for text := range badLines {
		f.Add(text)
	}
	f.Add(`{"body":{"a":1},"keys":["k",1],"properties":{"p":true},"deliverAt":"30s"}`)
	f.Fuzz(func(t *testing.T, text string) {
		d, err := parsed(text)
		if err == nil && (!json.Valid([]byte(strings.TrimSpace(text))) ||
			strings.ContainsAny(fmt.Sprint(d.Properties), "\x01\x02")) {
			t.Errorf("accepted as %+v", d)
		}
	})
}

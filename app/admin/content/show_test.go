package content

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/castor-mq/castor/internal/testkit/check"
)

const wire = "\x08\x96\x01\x12\x02hi\x1a\x05\x0a\x03tea\x25\x00\x00\xc0\x3f\x2a\x02\xff\x00\x33\x08\x01\x34" +
	"\x38\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x41\x00\x00\x00\x00\x00\x00\x04\x40"

func TestShowChoosesAFormat(t *testing.T) {
	for _, c := range []struct {
		body   string
		wanted Format
		want   string
	}{
		{"hi", "", "text hi"},
		{"", Protobuf, "text "},
		{"hi", Protobuf, "protobuf 13: 105"},
		{"hi", Hex, "hex 00000000 68 69 |hi|"},
		{`{"a":1} x`, JSON, `text {"a":1} x`},
		{`[1,]`, JSON, `text [1,]`},
		{`{"z":[9007199254740993,{}],"a":"\u5f20<"}`, "", `json { "z": [ 9007199254740993, {} ], "a": "张<" }`},
		{"\xff\x00", Protobuf, "hex 00000000 ff 00 |..|"},
		{"a\xff", Text, "text a\uFFFD"},
		{wire, "", `protobuf 1: 150 2: "hi" 3 { 1: "tea" } 4: 1069547520 # float 1.5 5: <ff 00> 6 { 1: 1 } ` +
			`7: 18446744073709551615 # int64 -1 8: 4612811918334230528 # double 2.5`},
	} {
		v := Show(Body{Data: []byte(c.body), Whole: true}, c.wanted)
		check.Equal(t, c.body, string(v.Format)+" "+strings.Join(strings.Fields(v.Text), " "), c.want)
		check.Equal(t, "cut", v.TooLong || v.TooDeep, false)
	}
}

func TestShowCutsLongAndDeepBodies(t *testing.T) {
	deep := []byte{8, 1}
	for range 100 {
		deep = protowire.AppendBytes([]byte{10}, deep)
	}
	for i, c := range []struct {
		body  string
		whole bool
		want  string // The format, and whether the body is too long and too deep.
	}{
		{strings.Repeat("[", 50_000) + strings.Repeat("]", 50_000), true, "json false true"},
		{"[" + strings.Repeat(`{"a":"张"},`, 10_000), false, "json true false"},
		{`{"a":"` + strings.Repeat("张", 30_000) + `","b":1}`, true, "json true false"},
		{strings.Repeat("张", 30_000)[:80_000], false, "text true false"},
		{string(deep), true, "protobuf false true"},
		{strings.Repeat(wire, 2000), true, "protobuf true false"},
		{wire[:len(wire)-1], false, "protobuf true false"},
		{strings.Repeat("\x0b", 100_000), true, "hex true false"},
	} {
		v := Show(Body{Data: []byte(c.body), Whole: c.whole}, "")
		check.Equal(t, fmt.Sprint("case ", i), fmt.Sprintf("%s %t %t", v.Format, v.TooLong, v.TooDeep), c.want)
		check.Equal(t, "bounded", v.Format == Hex || len(v.Text) < MaxShownBytes+utf8.UTFMax, true)
	}
}

func FuzzShow(f *testing.F) {
	f.Add([]byte(wire), true)
	f.Add([]byte(order), true)
	f.Fuzz(func(t *testing.T, data []byte, whole bool) {
		b := Body{Data: data, Whole: whole}
		check.Equal(t, "UTF-8", utf8.ValidString(Show(b, Protobuf).Text), true)
		if v := Show(b, JSON); !v.TooLong && !v.TooDeep {
			isJSON := json.Valid([]byte(strings.TrimPrefix(string(data), "\uFEFF")))
			check.Equal(t, "shown as JSON", v.Format == JSON, isJSON)
			check.Equal(t, "still JSON", !isJSON || json.Valid([]byte(v.Text)), true)
		}
	})
}

package content

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
)

const order = `{"customer":{"name":"O'Neil","vip":true},"id":9007199254740993,"big":18446744073709551615,
	"total":19.90,"debt":-5,"zip":"01234","at":"2026-03-02T09:00","none":null,"empty":[],"sizes":[1,100],
	"items":[{"sku":"tea","n":2},{"sku":"<cup>","n":6}],"grid":[[1,2],[3]],"客户":{"名":"\u5f20三"},
	"a.b":1,"it's ]":2,"order-id":3,"@type":"x","in":4,"7":5,"tiny":1e-999999999,"huge":1e999999999}`

func stored(body string, sysFlag int32) *adminclient.Message {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	d := message.Draft{Topic: "T", Body: []byte(body), SysFlag: sysFlag, BornHost: host, StoreHost: host}
	m := &adminclient.Message{Properties: map[string]string{
		"region": "eu", "TAGS": "paid", "KEYS": "k1 k2", "trace-id": "7", "app.name": "shop", "body": "p", "地区": "东",
	}}
	if err := errors.Join(d.Prepare(), m.Record.Parse(d.Encode(nil, 0, 0, 0))); err != nil {
		panic(err)
	}
	return m
}

func examine(condition string, m *adminclient.Message) string {
	f, err := NewFilter(condition, "", 1<<20)
	if err != nil {
		return err.Error()
	}
	tally, _ := f.Examine(m)
	return strings.Join(append(append([]string{fmt.Sprint(tally.Matched)}, f.Gaps(tally)...), f.Hints(tally)...), " ")
}

func TestConditions(t *testing.T) {
	for want, conditions := range map[string][]string{
		"1": {
			`body.customer.name = 'O''Neil'`, `$.customer.name == "O'Neil"`, `body.customer.vip`,
			`body.customer.vip = TRUE`, `body.id = 9007199254740993`, `body.id > 9007199254740992.5`,
			`body.big = 18446744073709551615`, `body.big = '18446744073709551615'`, `body.total = 19.9`,
			`body.debt BETWEEN -5 AND +0`, `body.zip = 1234`, `body.at >= '2026-03-02'`, `body.total > body.debt`,
			`body.none IS NULL`, `body.no.such IS NULL`, `body.empty IS NOT NULL`, `body.items[2] IS NULL`,
			`body.items[1].n = 6`, `body.items[-1].n = 6`, `body.items.0.n = 2`, `body.items[*].sku = '<cup>'`,
			`body.items.n > 5`, `body.sizes = 100`, `body.sizes IN (7, 100)`, `body.sizes NOT IN (7)`,
			`body.grid[*][*] = 3`, `body.items CONTAINS '<cup>'`, `body.客户.名 = '张三'`, `body['a.b'] = 1`,
			`body."a.b" = 1`, `body['it''s ]'] = 2`, `body.order-id = 3`, `body.@type = 'x'`, `body.in = 4`,
			`body.7 = 5`, `body CONTAINS 'tea'`, `region = 'eu' and TAGS != 'sent'`, `KEYS = 'k2'`, `trace-id = 7`,
			`app.name = 'shop'`, `properties['body'] = 'p'`, `地区 = '东'`, `NOT region = 'us' AND body.debt < 0`,
			`region > 3 OR TAGS = 'paid'`, `body.tiny < 1`, `body.items[-3] IS NULL`, `body[*].debt = -5`,
		},
		"0": {
			`body.id = 9007199254740992`, `body.big = 18446744073709551614`, `body.zip = '1234'`,
			`body.sizes BETWEEN 5 AND 10`, `body.sizes <> 1`, `body.items[0].n = 6`, `body.zip = FALSE`,
			`body.items.sku NOT STARTSWITH 't'`, `region > 3 AND TAGS = 'sent'`, `KEYS = 'k'`,
		},
		"0 messages whose values cannot be compared, such as a text with a number: 1": {
			`region > 3`, `NOT body.customer = 3`, `body.huge > 1`,
		},
		`0 the field "body.Total" was not found`: {`body.Total = 1`, `body.Total <> 1`},

		`0 the property "eu" was not found; a JSON field is body.NAME, and a text is 'TEXT'`: {`region = eu`},

		`0 the property "tag" was not found; try TAGS`:  {`tag = 'paid'`},
		`0 the property "keys" was not found; try KEYS`: {`keys = 'k1'`},

		"at character 5: expected an operand, found end of text":               {`地区 =`},
		"at character 5: string without end":                                   {`a = 'x`, `a = "x`},
		"at character 5: number outside the range of a double":                 {`a = 1e999`},
		`at character 6: expected a number, found "b"`:                         {`a = -b`},
		"at character 7: expected a number, or a text in quotes":               {`a IN (b)`, `a IN (NULL)`},
		"at character 3: the lower bound is above the upper bound":             {`a BETWEEN 10 AND 9`},
		"at character 3: use CONTAINS, STARTSWITH or ENDSWITH instead of LIKE": {`a like 'x%'`},
		`expected .name, ['name'], [0] or [*], found "[x]"`:                    {`body.a[x] = 1`},
		`expected .name, ['name'], [0] or [*], found "..a"`:                    {`body..a = 1`},
		"a property has no parts; for a field of the body write body.items[0]": {`items[0] = 1`},
		`"properties['']" names no property`:                                   {`properties[''] = 1`},
		"the condition is longer than 4096 bytes":                              {strings.Repeat("a", 4097)},
		"at character 501: nested more than 500 levels deep":                   {strings.Repeat("(", 600)},
	} {
		for _, condition := range conditions {
			check.Equal(t, condition, examine(condition, stored(order, 0)), want)
		}
	}
	many := "a"
	for i := range maxNames {
		many += fmt.Sprint(" OR a", i)
	}
	check.Equal(t, "many names", examine(many, nil), "the condition has more than 64 names")
	long := stored("["+strings.Repeat("1,", 100)+"1]", 0)
	check.Equal(t, "two long arrays", strings.Contains(examine("body[*] < $[*]", long), "cannot be compared"), true)
}

func TestSearchesSeeThroughTheEscapesOfJSON(t *testing.T) {
	m := stored(`{"a":"\u5f20\u4E09 R\u0026D \ud83d\ude00 x\/y \\u0051","inner":"{\"b\":\"\\u674e\"}"}`, 0)
	for text, want := range map[string]int64{"张三": 1, "R&D": 1, "😀": 1, "x/y": 1, `\u5f20`: 1, "Q": 0} {
		check.Equal(t, text, examine("body CONTAINS '"+text+"'", m), fmt.Sprint(want))
		check.Equal(t, "not "+text, examine("body NOT CONTAINS '"+text+"'", m), fmt.Sprint(1-want))
		tally, _ := check.Must(NewFilter("", text, 1<<20)).Examine(m)
		check.Equal(t, "the text "+text, tally.Matched, want)
	}
	check.Equal(t, "JSON in a field", examine("body.inner CONTAINS '李'", m), "1")
	check.Equal(t, "no JSON", examine("body CONTAINS 'Q'", stored(`C:\u0051`, 0)), "0")
}

func TestSubscriptionsDoNotGainTheSyntaxOfSearches(t *testing.T) {
	for _, text := range []string{
		`body.a = 1`, `body[0] = 1`, `地区 = 'x'`, `a-b = 1`, `a != 1`, `a == 1`, `a = "x"`, `a > 'x'`, `a IN (1)`,
		`a = 18446744073709551615`, `NOT a > 5`, `a BETWEEN 'a' AND 'b'`,
	} {
		check.Must(NewFilter(text, "", 1))
		_, err := filter.Compile(text)
		check.Equal(t, text+" is refused", err != nil, true)
	}
}

func pack[W io.WriteCloser](newWriter func(io.Writer) W, text string) string {
	var out bytes.Buffer
	w := newWriter(&out)
	check.Must(io.WriteString(w, text))
	_ = w.Close()
	return out.String()
}

func TestBodiesAreSearchedOrCounted(t *testing.T) {
	const notJSON = "0 bodies that are not JSON, or nested too deeply: 1"
	const tooLong = "0 bodies that are longer than 1 MiB: 1"
	long := order + strings.Repeat(" ", 1<<20)
	for i, c := range []struct {
		body    string
		sysFlag int32
		want    string
	}{
		{"\uFEFF" + order, 0, "1"},
		{pack(zlib.NewWriter, order), message.FlagCompressed, "1"},
		{pack(gzip.NewWriter, order), 0, "1"},
		{pack(gzip.NewWriter, long), 0, tooLong},
		{pack(zlib.NewWriter, long), message.FlagCompressed, tooLong},
		{order, message.FlagCompressed, "0 bodies that cannot be decompressed: 1"},
		{"[1," + order + "]", 0, "1"},
		{order + "}", 0, notJSON},
		{"\x1f\x8b", 0, notJSON},
		{strings.Repeat("[", 20_000) + strings.Repeat("]", 20_000), 0, notJSON},
	} {
		m := stored(c.body, c.sysFlag)
		check.Equal(t, fmt.Sprint("case ", i), examine("body.debt = -5 OR body.debt IS NULL", m), c.want)
		check.Equal(t, "a property decides", examine("body.debt = -5 AND region = 'us'", m), "0")
	}
}

func FuzzFilter(f *testing.F) {
	f.Add(`body.items[*]['n'] BETWEEN -1 AND 2e3 OR NOT (a IN ("x", 1)) = TRUE AND $."a" IS NULL`, order)
	f.Fuzz(func(t *testing.T, condition, body string) {
		m := stored(body, 0)
		if examine(condition, m) == "1" && !strings.Contains(condition, "--") {
			check.Equal(t, "the opposite matches too", examine("NOT ("+condition+")", m) == "1", false)
		}
	})
}

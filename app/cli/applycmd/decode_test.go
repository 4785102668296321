package applycmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// bomb returns a file whose aliases stand for 1000^3 values.
func bomb() string {
	text := "users:\n  u: &u {rules: [&r {actions: [" + strings.Repeat("a,", 1000) + "]}" +
		strings.Repeat(",*r", 1000) + "]}\n"
	for i := range 1000 {
		text += fmt.Sprintf("  u%d: *u\n", i)
	}
	return text
}

var badFiles = []struct{ text, want string }{
	{"# Nothing.\n", ":1: the file is empty"},
	{"- a\n", ":1: the file must be a mapping"},
	{"topics:\n  T:\n    queus: 1\n", `:3: "T" has no field "queus" (did you mean "queues"?)`},
	{"topics:\n  T:\n  U:\n  'T':\n", `:4: "T" is already on line 2`},
	{"topics:\n  T:\n    queues: eight\n", ":3: queues must be a whole number"},
	{"topics:\n  T:\n    queues: 010\n", ":3: queues must be a whole number"},
	{"topics:\n  T:\n    queues: 4294967297\n", ":3: queues must be a smaller number"},
	{"topics:\n  T:\n    order: yes\n", ":3: order must be true or false"},
	{"topics:\n  T:\n    orderList:\n", ":3: orderList must be a text"},
	{"topics:\n  [T]: {}\n", ":2: a key must be a name"},
	{"consumerGroups:\n  g:\n    readBans: T\n", ":3: readBans must be a list"},
	{"topics:\n  T:\n    attributes: {keep.for: a,b,c}\n", `:3: a comma ends the value of "keep.for"`},
	{"users:\n  u: {rules: [{actions: Pub,Sub}]}\n", `:2: a comma ends the value of "actions"`},
	{"topics:\n  T:\n    attributes: {message.type: [FIFO]}\n", `:3: "message.type" must be a text`},
	{"topics:\n  T:\n    attributes: {keep.for: [[a]]}\n", `:3: an item of "keep.for" must be a text`},
	{"topics: {}\n---\nusers: {}\n", ":2: a second document"},
	{"topics:\n  T:\n  U:\n\tqueues: 1\n", ":4: this is not valid YAML"},
	{"topics:\n  T:\n    queues: 1\n    perm: 6\n   order: true\n  U:\n", ":5: this is not valid YAML"},
	{"topics:\n  T:\n  # \xd6\xd0\xce\xc4\n  U:\n", "line 3 is not UTF-8"},
	{"topics:\n  T:\n    queues：4\n", `line 3 has '\uff1a'`},
	{"topics:\n  T:\n    type: FIFO\n", "attributes: {message.type: FIFO}"},
	{"topics:\n  T:\n    reserve.time: 7d\n", "belongs under attributes"},
	{"topics:\n  T:\n    x-queues: 1\n", `has no field "x-queues"`},
	{"quotas:\n  Topic:T: {bytesIn: 10s}\n", "a whole number of bytes"},
	{"topics:\n  T:\n    queues:\u00a01\n    perm: 6\n", `line 3 has '\u00a0'`},
	{"topics:\n  T: &t\n    <<: *t\n", ":3: the aliases refer to themselves"},
	{"topics:\n  T: &t\n    <<: [*t, *t, *t, *t, *t]\n", "too many values"},
	{"topics:\n  T:\n    <<: 1\n", ":3: << takes a mapping"},
	{bomb(), ":2: the aliases expand to too many values"},
	{"users:\n  u:\n    password: my-secret\n", ":3: the file holds no passwords"},
	{"users:\n  u: my-secret\n", `:2: "u" must be a mapping`},
	{"users:\n  u: {password:my-secret}\n", `:2: "u" has no field`},
	{"users:\n  u:\n    passwordEnv: *my-secret\n  v:\n", ":3: this is not valid YAML"},
	{"users:\n  u:\n    passwordEnv: !my-secret\n", ":3: tags are not supported"},
}

func TestErrorsGiveTheLine(t *testing.T) {
	for _, c := range badFiles {
		expect(t, fmt.Sprint(decode("c.yaml", []byte(c.text)).err()), c.want, "!secret")
	}
}

func TestNamesAreTakenAsWrittenAndAliasesWork(t *testing.T) {
	f := decode("c.yaml",
		[]byte("---\ntopics:\n  true: &t {queues: 1, perm: 4}\n  null: *t\n  0x10: {perm: 2, <<: *t}\n---\n"))
	check.NoError(t, f.err())
	check.Equal(t, "names", fmt.Sprint(sortedKeys(f.Topics)), "[0x10 null true]")
	check.Equal(t, "merged", fmt.Sprint(*f.Topics["0x10"].Queues, *f.Topics["0x10"].Perm), "1 2")
}

func TestAListIsTakenWhereAValueIsOne(t *testing.T) {
	f := decode("c.yaml", []byte(`x-readers: &readers [billing, audit]
topics: {T: {attributes: {keep.for: *readers}, orderList: [a:4, b:2]}, U: {attributes: {keep.for: []}}, V,
  W: {queues: 1, attributes: }}`))
	check.NoError(t, f.err())
	check.Equal(t, "the values",
		fmt.Sprint(f.Topics["T"].Attributes, f.Topics["T"].OrderList, f.Topics["U"].Attributes),
		"map[keep.for:billing;audit]a:4;b:2map[]")
	check.Equal(t, "the topics", len(f.Topics), 4)
}

func TestUnitsAndAnchors(t *testing.T) {
	f := decode("c.yaml", []byte(`x-usual: &usual {queues: 4, attributes: {reserve.time: 7d}}
topics: {T: *usual}
consumerGroups: {g: {consumeTimeoutMinute: 2h, groupRetryPolicy: {customizedRetryPolicy: {next: [1s, 500]}}}}
quotas: {"Topic:T": {bytesIn: 10MB}}`))
	check.NoError(t, f.err())
	g := f.Groups["g"]
	check.Equal(t, "values", fmt.Sprint(f.Topics["T"].Attributes, f.Quotas, g.ConsumeTimeoutMinute),
		"map[reserve.time:168] map[Topic:T:map[bytesIn:10485760]] 120")
}

func FuzzDecode(f *testing.F) {
	f.Add(sample)
	f.Add(sampleExport)
	for _, c := range badFiles {
		if !strings.Contains(c.want, "too many") {
			f.Add(c.text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		first := decode("c.yaml", []byte(text))
		if first.err() != nil {
			return
		}
		encoded := check.Must(encode(&first.document))
		second := decode("c.yaml", encoded)
		check.NoError(t, second.err())
		check.Equal(t, "the second text", string(check.Must(encode(&second.document))), string(encoded))
		g := new(planner.Cluster).Add(adminclient.Broker{Name: "a"}, nil)
		s := &survey{groups: []*brokerGroup{{Group: *g}}}
		s.questions.HasMessages = func(*planner.Group, string, int32) (bool, error) { return false, nil }
		_, _ = newPlan(s, first, true)
	})
}

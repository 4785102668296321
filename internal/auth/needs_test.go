package auth

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func expectPrinted(t *testing.T, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("got %s, want %s", text, want)
	}
}

// request returns a request with ext fields of the form "key=value key=value".
func request(t *testing.T, ext, payload string) *remoting.Command {
	var list fields
	for pair := range strings.FieldsSeq(ext) {
		key, value, _ := strings.Cut(pair, "=")
		list = plus(list, key, value)
	}
	return received(t, list, payload)
}

func TestNeeds(t *testing.T) {
	for _, c := range []struct {
		needs                   *Needs
		ext, payload, want, err string
	}{
		{&Needs{Cluster: true}, "", "", "[]", "NO_PERMISSION: no permission is defined for the request code 310"},
		{&Needs{Actions: Get, Cluster: true}, "topic=T", "", "[Get Cluster:C]", ""},
		{NeedsOf(code.SendMessageV2), "topic=A b=B", "", "[Pub Topic:B]", ""},
		{NeedsOf(code.SendMessageV2), "", "", "[Pub Topic:]", ""},
		{NeedsOf(code.SendMessageV2), "b=%RETRY%G+T", "", "[Sub Group:G]", ""},
		{NeedsOf(code.PullMessage), "topic=%RETRY%G_T consumerGroup=G", "", "[Sub Group:G_T Sub Group:G]", ""},
		{NeedsOf(code.AckMessage), "topic=%RETRY%G_T consumerGroup=G", "", "[Sub Topic:T Sub Group:G]", ""},
		{onTopic(Get, "a"), "a=A", "", "[Get Topic: Get Group:A]", ""},
		{onGroups(Get, "a", "b"), "a=A b=B", "", "[Get Group:A Get Group:B]", ""},
		{onGroups(Get, "a"), "a=A topic=T", "", "[Get Topic:T Get Group:A]", ""},
		{NeedsOf(code.UnregisterClient), "consumerGroup=A;;B", "", "[Sub Group:A Sub Group:B]", ""},
		{NeedsOf(code.BatchAckMessage), "", `{"acks":[{"c":"G","t":"T"}]}`, "[Sub Topic:T Sub Group:G]", ""},
		{
			NeedsOf(code.LockBatchMQ), "", `{"consumerGroup":"G","mqSet":[{"topic":"T"}]}`,
			"[Sub Group:G Sub Topic:T]", "",
		},
		{NeedsOf(code.QueryAssignment), "", `{"consumerGroup":"G","topic":"T"}`, "[Sub Topic:T Sub Group:G]", ""},
		{NeedsOf(code.CheckClientConfig), "", `{"group":"G"}`, "[Sub Group:G]", ""},
		{NeedsOf(code.CheckClientConfig), "", "", "[Sub Group:]", ""},
		{NeedsOf(code.CheckClientConfig), "", "{", "[]", "INVALID_PARAMETER: the body of the request"},
		{
			NeedsOf(code.HeartBeat), "",
			`{"consumerDataSet":[{"groupName":"G","subscriptionDataSet":[{"topic":"T"}]}]}`,
			"[Sub Group:G Sub Topic:T  Any:]", "",
		},
		// A refusal is final, whatever follows it.
		{NeedsOf(code.PullMessage), "topic=no consumerGroup=G", "", "[Sub Topic:no]", "refused"},
		{onGroups(Get, "a").and(inList("b", Topic)), "a=no b=T", "", "[Get Group:no]", "ref"},
	} {
		var got []any
		err := c.needs.Each(request(t, c.ext, c.payload), "C", func(res Resource, actions Action) error {
			if got = append(got, actions, res); res.Name == "no" {
				return errors.New("refused")
			}
			return nil
		})
		expectError(t, err, c.err)
		expectPrinted(t, got, c.want)
	}
}

func TestResourceOfAStoredMessage(t *testing.T) {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	for _, c := range [][4]string{ // topic, REAL_TOPIC, group, resource
		{"T", "Other", "", "Topic:T"},
		{"SCHEDULE_TOPIC_XXXX", "T", "", "Topic:T"},
		{"rmq_sys_wheel_timer", "T", "", "Topic:T"},
		{"RMQ_SYS_TRANS_HALF_TOPIC", "T", "", "Topic:T"},
		{"TRANS_CHECK_MAX_TIME_TOPIC", "T", "", "Topic:T"},
		{"SCHEDULE_TOPIC_XXXX", "", "", "Topic:SCHEDULE_TOPIC_XXXX"},
		{"%RETRY%G+T", "", "G", "Topic:T"},
		{"%RETRY%G+T", "", "H", "Group:G"},
		{"%RETRY%_T", "", "", "Group:_T"},
	} {
		d := message.Draft{Topic: c[0], BornHost: host, StoreHost: host, Body: []byte("x")}
		if c[1] != "" {
			d.Properties = message.AppendProp(nil, message.PropRealTopic, c[1])
		}
		var v message.View
		check.NoError(t, d.Prepare())
		check.NoError(t, v.Parse(d.Encode(nil, 0, 0, 0)))
		expectPrinted(t, Stored(&v, c[2]), c[3])
	}
}

func TestSignatureIsReplaced(t *testing.T) {
	first, second := Credentials{"a", "first"}, Credentials{"b", "second"}
	h := plus(plus(nil, "topic", "T"), "queueId", "1")
	signer := func(c *remoting.Command) string {
		return fmt.Sprint(Field(c, accessKeyField), NewSecret("first").Signed(c), NewSecret("second").Signed(c))
	}
	signed := first.Sign(h, nil)
	check.Equal(t, "own request", signer(received(t, signed, "")), "atrue false")
	check.Equal(t, "signed again", signer(received(t, second.Sign(signed, nil), "")), "bfalse true")
	check.Equal(t, "fields", len(plus(second.Sign(signed, nil), "k", "v")), 5)
	check.Equal(t, "fields without credentials", len(plus(Credentials{}.Sign(h, nil), "k", "v")), 3)
	cmd := received(t, signed, "")
	NewSecret("second").SignInPlace(cmd)
	check.Equal(t, "signed in place", signer(cmd), "afalse true")
}

func TestSignatureFollowsTheOrderOfKeys(t *testing.T) {
	secret := NewSecret("pw")
	signature := Field(received(t, Credentials{"u", "pw"}.Sign(plus(nil, "a", "123"), nil), ""), signatureField)
	for _, c := range []struct {
		ext   string
		valid bool
	}{
		{"c=3 a=1 b=2", true}, {"a=1 a=2 a=3", true}, {"b=2 b=3 a=1", true}, {"a=1 a=3 a=2", false},
		{"b=1 a=23", false}, {"a=123", true},
	} {
		cmd := request(t, c.ext+" AccessKey=u Signature="+signature, "")
		check.Equal(t, c.ext, secret.Signed(cmd), c.valid)
	}
}

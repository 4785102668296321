package proxy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

type anyHeader map[string]string

func (h anyHeader) AppendFields(w *header.Writer) {
	for key, value := range h {
		w.String(key, value)
	}
}

func login(name string) auth.Credentials { return auth.Credentials{AccessKey: name, SecretKey: "pw"} }

// as returns the client, with the same client id, as another user.
func (c client) as(name string) *client { return c.with(login(name)) }

func (c client) with(user auth.Credentials) *client {
	const date = "20260101T000000Z"
	c.ctx = metadata.AppendToOutgoingContext(c.ctx, "x-mq-date-time", date, "authorization", user.SignGRPC(date))
	return &c
}

func (c *client) addUser(name, userType, resource string) {
	c.admin(code.AuthDeleteUser, anyHeader{"username": name}, "")
	c.admin(code.AuthCreateUser, anyHeader{"username": name}, `{"password":"pw","userType":"`+userType+`"}`)
	for _, kind := range []string{"Topic:", "Group:"} {
		c.admin(code.AuthCreateACL, anyHeader{"subject": "User:" + name},
			`{"policies":[{"entries":[{"actions":["All"],"decision":"Allow","resource":"`+kind+resource+`"}]}]}`)
	}
}

// startGuarded returns a proxy with access control in front of a broker that checks nothing.
func startGuarded(t *testing.T) *client {
	start(t, shared, nil).addUser("inner", "Super", "*")
	c := start(t, shared, keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"authenticationWhitelist": "105", "authorizationWhitelist": "105",
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"pw"}`,
	})
	c.addUser("other", "Normal", "other")
	c.addUser("owner", "Normal", c.name.Name)
	c.as("owner").join(true)
	return c
}

func TestAccessIsDeniedByDefaultOnEveryMethod(t *testing.T) {
	c := startGuarded(t)
	text := strings.ReplaceAll(`{"topic":$, "group":$, "messageQueue":{"topic":$}, "messages":[{"topic":$}],
		"settings":{"publishing":{"topics":[$]}}}`, "$", fmt.Sprintf(`{"name":%q}`, c.name.Name))
	messages, walked := c.name.ProtoReflect().Descriptor().ParentFile().Messages(), 0
	for i := range messages.Len() {
		method, isRequest := strings.CutSuffix(string(messages.Get(i).Name()), "Request")
		if method = strings.TrimSuffix(method, "Command"); !isRequest && method != "Telemetry" {
			continue
		}
		req := check.Must(protoregistry.GlobalTypes.FindMessageByName(messages.Get(i).FullName())).New().Interface()
		check.Must(0, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal([]byte(text), req))
		anonymous, foreign := c.open(method, proto.Clone(req)), c.as("other").open(method, req)
		c.contains(next[mqv2.HeartbeatResponse](anonymous).Status.String(), "UNAUTHORIZED", "cannot be null")
		c.contains(next[mqv2.HeartbeatResponse](foreign).Status.String(), "UNAUTHORIZED", "has no permission")
		walked++
	}
	check.Equal(t, "all methods were walked", walked >= 16, true)

	owner := c.as("owner")
	c.as("other").expect(mqv2.Code_OK, &mqv2.NotifyClientTerminationRequest{})
	owner.expect(mqv2.Code_OK, &mqv2.HeartbeatRequest{})
}

func TestAccessIsDeniedByDefaultOnTheRemotingPort(t *testing.T) {
	c := startGuarded(t)
	owner, name := c.as("owner"), c.name.Name
	owner.expect(mqv2.Code_OK, c.sending("private", &system{}))
	offset := strings.Fields(owner.receive().GetReceiptHandle())[8]
	h := anyHeader{"topic": name, "consumerGroup": name, "offset": offset, "commitLogOffset": offset}
	text := []byte(strings.ReplaceAll(`{"topic":"$", "consumerGroup":"$", "group":"$", "acks":[{"t":"$","c":"$"}],
		"consumerDataSet":[{"groupName":"$"}]}`, "$", name))
	var served []code.Request
	for rc := range code.Request(201_000) {
		if rc > 500 && rc < 200_000 || rc > 200_200 || rc == code.GetRouteInfoByTopic {
			continue
		}
		if _, err := c.remote(rc, h, text); !strings.Contains(fmt.Sprint(err), "not supported") {
			c.contains(fmt.Sprint(rc, err), "cannot be null")
			_, err = c.remote(rc, login("other").Sign(h, text), text)
			c.contains(fmt.Sprint(rc, err), "has no permission")
			served = append(served, rc)
		}
	}
	check.Equal(t, "the table was walked", len(served) >= 29 && slices.Contains(served, code.BatchAckMessage), true)

	back := anyHeader{"group": "other", "offset": offset, "delayLevel": "-1"}
	_, err := c.remote(code.ConsumerSendMsgBack, login("other").Sign(back, nil), nil)
	c.contains(fmt.Sprint(err), "access Topic:"+name)
	back["group"] = name
	check.Must(c.remote(code.ConsumerSendMsgBack, login("owner").Sign(back, nil), nil))
}

func TestAccessRevocationEndsAConsumersStreams(t *testing.T) {
	c := startGuarded(t)
	owner := c.as("owner")
	telemetry, _ := owner.join(true)
	c.admin(code.AuthUpdateUser, anyHeader{"username": "owner"}, `{"userStatus":"disable"}`)
	for telemetry.RecvMsg(new(mqv2.TelemetryCommand)) == nil {
		t.Log("the stream is still open")
	}
	owner.expect(mqv2.Code_UNAUTHORIZED, c.receiving(time.Second))
}

// signUnlessSigned signs the requests of a test's tool as the inner user, unless the test has signed them.
func signUnlessSigned(h header.Appender, data []byte) header.Appender {
	user := ""
	_ = auth.AsReceived(0, h, nil, func(c *remoting.Command) error {
		user = auth.StatedUser(c)
		return nil
	})
	if user != "" {
		return h
	}
	return login("inner").Sign(h, data)
}

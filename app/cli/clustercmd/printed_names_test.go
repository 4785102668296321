package clustercmd

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/usage"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// runWords runs castor or mqadmin, whose name is the first word, and returns all that it prints.
func (s *shell) runWords(n netw.Network, words ...string) (exit int, printed string) {
	var out output
	env := s.toolEnv(strings.NewReader(""), &out, &out)
	env.Net = n
	if words[0] == "mqadmin" {
		return mqadmin.MainIn(s.t.Context(), env, words[1:]), out.String()
	}
	program := &cli.Command{Name: "castor", Sub: Commands(env)}
	return program.Main(s.t.Context(), words[1:], &out, &out), out.String()
}

func TestPastedAdviceActsOnItsNames(t *testing.T) {
	s := start(t, testcluster.Options{Brokers: 1})
	run := func(words ...string) string {
		t.Helper()
		exit, printed := s.runWords(nil, words...)
		check.Equal(t, strings.Join(words, " ")+": "+printed, exit, 0)
		return printed
	}
	follow := func(printed, advice string) string {
		t.Helper()
		line := regexp.MustCompile(advice + `.*`).FindString(printed)
		if line == "" {
			t.Fatalf("%s is not advised in:\n%s", advice, printed)
		}
		return run(append(strings.Fields(line)[:1], manual.Paste(t, "sh", line)[0]...)...)
	}
	for _, name := range []string{"audit|id", "-g", "--", "-topic", "%1"} {
		run("castor", "topic", "create", "-queues", "1", "--", name)
		run("castor", "consumer", "create", "--", name)
		s.AwaitRoute(name)
		s.OK(s.Brokers[0].Addr, code.SendMessage, testcluster.Send(name, 0), []byte("x"))
		s.OK(s.Brokers[0].Addr, code.UpdateConsumerOffset, testcluster.Commit(name, name, 0, 0), nil)

		follow(run("mqadmin", "resetOffsetByTime", "-g="+name, "-t="+name, "-s", "now"), "mqadmin undoResetOffset")
		follow(run("castor", "consumer", "reset", "-topic="+name, "-to", "latest", "--", name), "castor consumer reset")
		unsubscribed := run("castor", "consumer", "unsubscribe", "-topic="+name, "--", name)
		follow(unsubscribed, "castor consumer restore")
		run("castor", "topic", "update", "-keep-unread", "--", name)
		follow(usage.Kept{Messages: 1, Behind: name, Alone: true}.Cause(name), "castor topic update")
	}
}

const (
	// standIn is a valid name, which the tools receive as hostile. See lenientNetwork.
	standIn = "StandInForAHostileName"
	hostile = "Za\nZq\tZq\x1b[2J\u009b\u202e\rZz"
)

var (
	hostileInJSON = regexp.MustCompile(`Za\\[^"]*?Zz`)
	// forged matches hostile after its line end or its tab has had an effect.
	forged = regexp.MustCompile(`[\n\t]Zq|  Zq`)
)

// lenientNetwork lets the servers seem to have accepted hostile as a name or client id, as Apache's and
// earlier releases may have. It exchanges that text and standIn in the JSON of each frame.
type lenientNetwork struct{ netw.Network }

func (lenientNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	server, err := netw.Dial(ctx, nil, addr)
	if err != nil {
		return nil, err
	}
	relay := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer relay.Close()
	tool := check.Must(net.Dial("tcp", relay.Addr().String()))
	near := check.Must(relay.Accept())
	escaped := bytes.Trim(check.Must(json.Marshal(hostile)), `"`)
	go copyFrames(server, near, func(b []byte) []byte { return hostileInJSON.ReplaceAll(b, []byte(standIn)) })
	go copyFrames(near, server, func(b []byte) []byte {
		if !bytes.HasPrefix(b, []byte("{")) && !bytes.HasPrefix(b, []byte("[")) {
			return b
		}
		return bytes.ReplaceAll(b, []byte(standIn), escaped)
	})
	return tool, nil
}

// copyFrames passes the header and the body of each frame through change.
func copyFrames(to, from net.Conn, change func([]byte) []byte) {
	defer to.Close()
	for {
		var lengths struct{ Frame, Header uint32 }
		if binary.Read(from, binary.BigEndian, &lengths) != nil {
			return
		}
		frame := make([]byte, lengths.Frame-4)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		const lengthMask = 1<<24 - 1
		head, body := change(frame[:lengths.Header&lengthMask]), change(frame[lengths.Header&lengthMask:])
		lengths.Frame = uint32(4 + len(head) + len(body))
		lengths.Header = lengths.Header&^lengthMask | uint32(len(head))
		prefix := check.Must(binary.Append(nil, binary.BigEndian, lengths))
		_, _ = to.Write(bytes.Join([][]byte{prefix, head, body}, nil)) // The next read fails too.
	}
}

// answering is a client that gives one answer to every request.
type answering []byte

func (answering) Opened(*remoting.Conn)       {}
func (answering) Closed(*remoting.Conn)       {}
func (answering) BurstEnd()                   {}
func (answering) Answered(remoting.Answer)    {}
func (a answering) Serve(r *remoting.Request) { r.Reply(code.Success, "", nil, a) }

// startWithHostileNames returns a cluster in which hostile is a client id, a topic, a consumer group, a
// filter, and the key, tag and body of a message in the topic T. The consumer group G reads T.
func startWithHostileNames(t *testing.T) *shell {
	s := start(t, testcluster.Options{Brokers: 1})
	s.topics("T", standIn)
	addr := s.Brokers[0].Addr
	subscriptions := []cli.Object{{"topic": "T", "subString": standIn}, {"topic": standIn, "subString": "*"}}
	state := check.Must(json.Marshal(cli.Object{
		"properties": cli.Object{standIn: standIn}, "subscriptionSet": subscriptions,
	}))
	for _, group := range []string{"G", standIn} {
		s.mqadmin("updateSubGroup -c DefaultCluster -g " + group)
		for range 2 { // Two members with one id raise an alert.
			member := testcluster.NewServingClient(t, answering(state))
			member.OK(addr, code.HeartBeat, nil, check.Must(json.Marshal(cli.Object{
				"clientID": standIn, "producerDataSet": []cli.Object{{"groupName": group}},
				"consumerDataSet": []cli.Object{{
					"groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
					"subscriptionDataSet": subscriptions,
				}},
			})))
		}
		for _, topic := range []string{"T", standIn, "%DLQ%" + group} {
			properties := []string{"KEYS", "k " + hostile, "TAGS", hostile, "UNIQ_KEY", hostile, "RETRY_TOPIC", hostile}
			s.OK(addr, code.SendMessage, testcluster.Send(topic, 0, properties...), []byte("x"))
			s.AwaitRoute(topic)
			s.OK(addr, code.UpdateConsumerOffset, testcluster.Commit(group, topic, 0, 0), nil)
		}
	}
	return s
}

func TestNoNamePutsAControlCharacterIntoTheOutput(t *testing.T) {
	t.Chdir(t.TempDir()) // mqadmin consumerStatus writes files.
	s := startWithHostileNames(t)
	s.env["TMPDIR"] = t.TempDir()
	shown := 0
	for line := range strings.Lines(`castor status
		castor topic list
		castor topic show T
		castor topic show NAME
		castor consumer list
		castor consumer show G
		castor consumer show NAME
		castor find k
		castor find NAME -topic T
		castor history
		castor deadletter list
		castor deadletter list G
		castor deadletter show G -key k
		castor deadletter export G
		castor deadletter resend G -all -dry-run
		castor consume T -where TAGS<>'a'
		castor consumer reset G -topic T -to latest -dry-run
		castor consumer reset G -topic T -skip broker-a/0@0 -dry-run
		castor consumer unsubscribe G -topic T -dry-run
		castor consumer redeliver G -topic T -id NAME -dry-run
		castor topic update T -keep-unread
		castor topic show T
		castor missed list
		castor missed list NAME
		castor missed dismiss NAME -dry-run
		castor missed resend NAME -topic NAME -dry-run
		castor deadletter list NAME
		castor deadletter resend NAME -all -dry-run
		castor consume NAME
		castor consumer reset NAME -topic NAME -to latest
		castor consumer reset NAME -topic NAME -undo
		castor consumer unsubscribe NAME -topic NAME
		castor consumer update NAME -retries 3
		castor consumer delete NAME
		castor consumer restore NAME
		castor topic update NAME -queues 2
		castor topic delete NAME
		castor topic restore
		castor topic restore NAME
		castor user show NAME
		castor quota delete NAME
		castor missed list %LMQ%NAME
		castor consumer show %LMQ%NAME
		castor consumer delete %LMQ%NAME
		castor consumer reset %LMQ%NAME -topic %LMQ%NAME -to latest
		castor topic show %LMQ%NAME
		castor topic delete %LMQ%NAME
		castor topic restore %LMQ%NAME
		castor consume %LMQ%NAME
		mqadmin status
		mqadmin topicList
		mqadmin topicList -c
		mqadmin statsAll
		mqadmin history
		mqadmin consumerProgress
		mqadmin consumerProgress -g G -s true
		mqadmin consumerConnection -g G
		mqadmin consumerStatus -g G
		mqadmin consumerStatus -g G -i NAME
		mqadmin producerConnection -g G -t T
		mqadmin producer -b BROKER
		mqadmin brokerConsumeStats -b BROKER
		mqadmin printMsg -t T
		mqadmin queryMsgByKey -t T -k k
		mqadmin queryMsgByOffset -t T -b broker-a -i 0 -o 0
		mqadmin exportDeadLetters -g G`) {
		for _, format := range []string{"", " --json"} {
			words := strings.Fields(strings.Replace(line, "BROKER", s.Brokers[0].Addr, 1) + format)
			for i := range words {
				words[i] = strings.Replace(words[i], "NAME", hostile, 1)
			}
			_, printed := s.runWords(lenientNetwork{}, words...)
			if printable.Text(printed) != printed || forged.MatchString(printed) {
				t.Errorf("%q prints a control character:\n%s", words, printable.Text(printed))
			}
			if strings.Contains(printed, "Zz") {
				shown++
			}
		}
	}
	check.Equal(t, "most commands have shown the name", shown > 60, true)
}

func TestAPipeGetsABodyAsItIs(t *testing.T) {
	s := start(t, testcluster.Options{Brokers: 1})
	s.topics("T")
	s.env["TMPDIR"] = t.TempDir()
	s.OK(s.Brokers[0].Addr, code.SendMessage, testcluster.Send("T", 0, "KEYS", hostile), []byte(hostile))
	check.Equal(t, "castor consume", s.ok("consume T", ""), hostile+"\n")
	for _, line := range []string{"printMsg -t T", "queryMsgByOffset -t T -b broker-a -i 0 -o 0 -f UTF-8"} {
		check.Equal(t, line, strings.Count(s.mqadmin(line), hostile), 1)
	}
	var decoded struct{ Body string }
	line := s.ok("consume T -json", "")
	check.NoError(t, json.Unmarshal([]byte(line), &decoded))
	check.Equal(t, "the body in JSON", decoded.Body, hostile)
	check.Equal(t, "the line", printable.Text(line), line)
}

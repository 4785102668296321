package doctorcmd

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"html"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/clustercmd"
	"github.com/castor-mq/castor/app/console"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// script changes what the servers of a stage answer.
type script struct {
	// answers replaces the body of a response by the JSON of a value. A code.Response refuses the request instead,
	// and a func([]byte) any takes the frame of the request and returns either.
	answers map[code.Request]any
	// runtime adds to the broker's status.
	runtime map[string]string
}

// stage shows one sound broker, with the consumer group G, to all tools. They reach it and its name server through
// relays, which follow a script.
type stage struct {
	t                      *testing.T
	names, broker, console string
	ports                  *strings.Replacer // From those of the servers to those of their relays.
	script                 atomic.Pointer[script]
}

func newStage(t *testing.T) *stage {
	c := testcluster.Start(t, testcluster.Options{Brokers: 1})
	c.AwaitRoute("broker-a")
	c.OK(c.Brokers[0].Addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"G"}`))
	s := &stage{t: t}
	s.script.Store(&script{})
	names := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	broker := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	s.names = names.Addr().String()
	s.broker = broker.Addr().String()
	port := func(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }
	s.ports = strings.NewReplacer(c.Names, s.names, c.Brokers[0].Addr, s.broker,
		"listenPort="+port(c.Brokers[0].Addr), "listenPort="+port(s.broker))
	s.relay(names, c.Names)
	s.relay(broker, c.Brokers[0].Addr)

	admin := adminclient.Config{NameServers: []string{s.names}, Transport: c.Transport, Timeout: check.Timeout}
	// The console keeps verdicts that took long to read, so its clock stands still.
	web := check.Must(console.New(console.Config{
		Admin: admin, Listen: "127.0.0.1:0", Log: zap.NewNop(), Clock: clock.NewManual(time.Now()),
	}))
	testcluster.Run(t, web.Run)
	s.console = web.URL()
	return s
}

func (s *stage) relay(l net.Listener, to string) {
	s.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			tool, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(tool, to)
		}
	}()
}

func readFrame(conn net.Conn) (frame []byte, parsed *remoting.Reply) {
	var size uint32
	if binary.Read(conn, binary.BigEndian, &size) != nil || size > 1<<24 { // The status also tries TLS.
		return nil, nil
	}
	frame = binary.BigEndian.AppendUint32(nil, size)
	frame = append(frame, make([]byte, size)...)
	parsed = new(remoting.Reply)
	if _, err := io.ReadFull(conn, frame[4:]); err != nil || parsed.Parse(bytes.Clone(frame[4:])) != nil {
		return nil, nil
	}
	return frame, parsed
}

// serve relays one connection until either side closes it.
func (s *stage) serve(tool net.Conn, to string) {
	defer tool.Close()
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	type request struct {
		code  code.Request
		frame []byte
	}
	var asked sync.Map // By the opaque number.
	go func() {
		defer server.Close()
		for frame, r := readFrame(tool); r != nil; frame, r = readFrame(tool) {
			asked.Store(r.Opaque, request{code.Request(r.Code), frame})
			_, _ = server.Write(frame)
		}
	}()
	for frame, r := readFrame(server); r != nil; frame, r = readFrame(server) {
		if value, ok := asked.LoadAndDelete(r.Opaque); ok {
			frame = s.rewrite(value.(request).code, value.(request).frame, frame, r)
		}
		_, _ = tool.Write(frame)
	}
}

// rewrite returns the frame of a response as the script has it.
func (s *stage) rewrite(rc code.Request, request, frame []byte, r *remoting.Reply) []byte {
	now := s.script.Load()
	answer := now.answers[rc]
	if choose, ok := answer.(func([]byte) any); ok {
		answer = choose(request)
	}
	command := &remoting.Command{Flag: 1, Opaque: r.Opaque}
	switch value := answer.(type) {
	case nil:
	case code.Response:
		command.Code = int32(value)
		return remoting.AppendCommand(nil, command, nil, nil)
	case *body.ConsumerConnection, *body.ConsumerRunningInfo:
		return remoting.AppendCommand(nil, command, nil, fastjson.Marshal(value))
	default:
		return remoting.AppendCommand(nil, command, nil, check.Must(json.Marshal(value)))
	}
	data := r.Body
	switch rc {
	case code.GetBrokerRuntimeInfo:
		var status body.KVTable
		check.NoError(s.t, json.Unmarshal(data, &status))
		maps.Copy(status.Table, map[string]string{"commitLogDiskRatio": "0.1", "consumeQueueDiskRatio": "0.1"})
		maps.Copy(status.Table, now.runtime)
		data = fastjson.Marshal(status)
	case code.PullMessage:
		return frame
	}
	head := frame[4 : len(frame)-len(r.Body)]
	data = []byte(s.ports.Replace(string(data)))
	frame = binary.BigEndian.AppendUint32(nil, uint32(len(head)+len(data)))
	return append(append(frame, head...), data...)
}

// Each of these returns the words of a tool, without layout and without the quotes of commands.

func words(text string) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(text, "`", " ")), " ")
}

func (s *stage) castor(line string) string {
	var out strings.Builder
	env := cli.Env{
		Getenv: func(name string) string { return map[string]string{"NAMESRV_ADDR": s.names}[name] },
		Stdin:  strings.NewReader("a message\n"), Stdout: &out, Stderr: io.Discard,
	}
	castor := cli.Command{Name: "castor", Sub: clustercmd.Commands(env)}
	castor.Main(s.t.Context(), strings.Fields(line), &out, io.Discard)
	return words(out.String())
}

func (s *stage) doctor() (text string, fails bool) {
	var out strings.Builder
	d := newDiagnosis(false)
	d.text = &out
	err := examineBroker(s.t.Context(), s.broker, d)
	return words(out.String()), err != nil
}

var markup = regexp.MustCompile(`<button type="button".*?</button>|<[^>]*>`)

func (s *stage) page(path string) string {
	response := check.Must(http.Get(s.console + path))
	defer response.Body.Close()
	_, content, _ := strings.Cut(string(check.Must(io.ReadAll(response.Body))), "<main")
	return words(html.UnescapeString(markup.ReplaceAllString("<"+content, " ")))
}

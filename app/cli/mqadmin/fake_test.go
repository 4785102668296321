package mqadmin

import (
	"bufio"
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// headerAndBody is an answer with a header and a body.
type headerAndBody struct {
	head header.Appender
	body []byte
}

// responses maps request codes to canned responses. A value is one of:
//   - a string: the name of a frame in testdata/frames, recorded from Apache RocketMQ;
//   - a *refusal, a header.Appender or a headerAndBody;
//   - a function of the address and the request's fields that returns such a value;
//   - anything else: the body, as bytes or as a value to encode.
type responses map[code.Request]any

type refusal struct {
	code   code.Response
	remark string
}

// sideQuestions are the requests that a command can do without.
var sideQuestions = []code.Request{
	code.GetLastReset, code.GetBacklogs, code.GetNamesrvConfig,
	code.GetMissed, code.GetReconciliation, code.GetBrokerRuntimeInfo, code.GetBrokerConfig, code.GetKVListByNamespace,
}

// servers is a transport that returns canned responses.
type servers struct {
	t        *testing.T
	mu       sync.Mutex
	answers  responses
	requests []string // "CODE address" for each request.
	stderr   bytes.Buffer
}

func (s *servers) Call(_ context.Context, addr string, rc code.Request, h header.Appender, _ []byte) (*remoting.Reply,
	error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, rc.String()+" "+addr)
	answer, ok := s.answers[rc]
	if !ok && slices.Contains(sideQuestions, rc) {
		answer = &refusal{code: code.RequestCodeNotSupported}
	} else if !ok && rc == code.GetBrokerClusterInfo {
		answer = clusters
	} else if !ok {
		s.t.Fatalf("no response for %s to %s", rc, addr)
	}
	if f, ok := answer.(func(string, map[string]string) any); ok {
		answer = f(addr, fieldsOf(s.t, rc, h))
	}
	r := &remoting.Reply{}
	if err := r.Parse(frameOf(s.t, answer)[4:]); err != nil {
		s.t.Fatal(err)
	}
	return r, nil
}

func frameOf(t *testing.T, answer any) []byte {
	cmd := remoting.Command{Flag: 1}
	switch a := answer.(type) {
	case nil:
	case string:
		frame, err := os.ReadFile(filepath.Join("testdata", "frames", a+".bin"))
		if err != nil {
			t.Fatal(err)
		}
		return frame
	case *refusal:
		cmd.Code, cmd.Remark = int32(a.code), []byte(a.remark)
	case header.Appender:
		return remoting.AppendCommand(nil, &cmd, a, nil)
	case headerAndBody:
		return remoting.AppendCommand(nil, &cmd, a.head, a.body)
	case []byte:
		return remoting.AppendCommand(nil, &cmd, nil, a)
	default:
		return remoting.AppendCommand(nil, &cmd, nil, fastjson.Marshal(a))
	}
	return remoting.AppendCommand(nil, &cmd, nil, nil)
}

// fieldsOf returns the fields of an encoded request header.
func fieldsOf(t *testing.T, rc code.Request, h header.Appender) map[string]string {
	var c remoting.Command
	if err := c.Parse(remoting.AppendCommand(nil, &remoting.Command{Code: int32(rc)}, h, nil)[4:]); err != nil {
		t.Fatal(err)
	}
	fields := map[string]string{}
	c.EachExt(func(key, value []byte) bool { fields[string(key)] = string(value); return true })
	return fields
}

// goldenTime is shortly after the outputs in testdata/golden were recorded.
var goldenTime = time.UnixMilli(1795968413044)

// runLine runs a command line against canned responses.
func runLine(t *testing.T, line string, answers responses) (stdout string, s *servers, err error) {
	t.Helper()
	return withTool(t, answers, func(tool *tool) error { return tool.start(strings.Split(line, " ")) })
}

// withTool calls f with a tool that gets canned responses.
func withTool(t *testing.T, answers responses, f func(*tool) error) (stdout string, s *servers, err error) {
	t.Helper()
	var out bytes.Buffer
	s = &servers{t: t, answers: answers}
	env := map[string]string{"NAMESRV_ADDR": "127.0.0.1:39876", "TZ": "UTC"}
	tool := &tool{
		ctx: t.Context(), clock: clock.NewManual(goldenTime), out: bufio.NewWriter(&out), stderr: &s.stderr,
		getenv: func(key string) string { return env[key] }, transport: s, tempDir: t.TempDir(),
		ask: cli.Env{}.Confirm,
	}
	err = f(tool)
	_ = tool.out.Flush()
	return strings.ReplaceAll(out.String(), tool.tempDir, "/tmp/rocketmq"), s, err
}

// golden returns a recorded output of Apache's tool.
func golden(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "golden", name+".out"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// assertOutput compares outputs, ignoring trailing blank lines.
func assertOutput(t *testing.T, want, got string) {
	t.Helper()
	if diff := cmp.Diff(strings.Split(strings.TrimRight(want, "\n "), "\n"),
		strings.Split(strings.TrimRight(got, "\n "), "\n")); diff != "" {
		t.Errorf("-RocketMQ +Castor:\n%s", diff)
	}
}

// sortLines normalizes an output that Java prints in hash order.
func sortLines(text string) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

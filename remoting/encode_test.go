package remoting

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// fitsAHeader reports whether both kinds of header hold the fields of a command that needs no escapes.
func fitsAHeader(c *Command) bool {
	fits := len(c.head) < maxHeadBytes/2
	c.EachExt(func(key, _ []byte) bool {
		fits = fits && len(key) <= maxKeyBytes
		return fits
	})
	return fits
}

// shape describes a request by its sizes, so that a fuzzer reaches every limit with a few bytes.
type shape struct {
	code                          code.Request
	fields, key, value, bodyBytes int
	text                          string // It is repeated to make the last field's name and value.
}

func (s shape) pairs() []string {
	fill := func(n int) string { return strings.Repeat(s.text, n/len(s.text)+1)[:n] }
	return append(slices.Repeat([]string{"k", "v"}, s.fields-1), fill(s.key), fill(s.value))
}

// sendShape sends a request as a Client does. It fails the test unless a server reads exactly that
// request, or the request fails with nothing sent. The connection must serve the next one either way.
func sendShape(t *testing.T, enc header.Encoding, s shape) (err error) {
	t.Helper()
	wire := newNarrow(math.MaxInt)
	c := connTo(refuser{}, wire)
	c.dials = true
	c.UseEncoding(enc)
	pairs := s.pairs()
	err = c.Oneway(s.code, rocketmq.WithFields(nil, pairs...), make([]byte, s.bodyBytes))
	check.NoError(t, c.Oneway(code.HeartBeat, nil, nil))
	read := parseAll(t, wire.got)
	check.Equal(t, "the next request", code.Request(read[len(read)-1].Code), code.HeartBeat)
	if err != nil {
		check.Equal(t, fmt.Sprint(err, " is ErrTooLarge"), errors.Is(err, ErrTooLarge), true)
		check.Equal(t, "frames after a refusal", len(read), 1)
		return err
	}
	check.Equal(t, "frames", len(read), 2)
	var got []string
	read[0].EachExt(func(key, value []byte) bool {
		got = append(got, string(key), string(value))
		return true
	})
	check.Equal(t, "the fields are the same", slices.Equal(got, pairs), true)
	check.Equal(t, "body", len(read[0].Body), s.bodyBytes)
	sent := Request{Command: Command{Code: int32(s.code), Enc: enc}}
	if int32(int16(s.code)) != int32(s.code) {
		sent.Enc = header.JSON
	}
	gotCode := widenedCode(&Request{Command: read[0]})
	check.Equal(t, fmt.Sprint("the code ", gotCode), gotCode == s.code || gotCode == widenedCode(&sent), true)
	return nil
}

var encodings = []header.Encoding{header.JSON, header.Binary}

func TestEachLimitOfAFrameIsTheParsers(t *testing.T) {
	small := shape{code: code.PullMessage, fields: 1, key: 1, value: 1, text: "x"}
	for _, enc := range encodings {
		head := len(AppendCommand(nil, &Command{Code: int32(small.code), Enc: enc, Flag: flagOneway, Opaque: 1},
			rocketmq.WithFields(nil, small.pairs()...), nil))
		for name, at := range map[string]func(s *shape, over int){
			"fields": func(s *shape, over int) { s.fields = maxExtFields + over },
			"name":   func(s *shape, over int) { s.key = maxKeyBytes + over },
			"value":  func(s *shape, over int) { s.value += MaxFrame - head + over },
			"body":   func(s *shape, over int) { s.bodyBytes = MaxFrame - head + over },
		} {
			for _, over := range []int{0, 1} {
				s := small
				at(&s, over)
				check.Equal(t, fmt.Sprint(name, " over by ", over, " in ", enc), sendShape(t, enc, s) != nil, over > 0)
			}
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	for _, key := range []uint32{0, 1, maxKeyBytes, maxKeyBytes + 1, 1 << 16, 1<<16 + 1, 70_000} {
		f.Add(int32(code.PopMessage), uint16(3), key, uint32(9), uint32(0), "z\x00\x00\x00\x00")
	}
	f.Add(int32(code.SendMessage), uint16(maxExtFields), uint32(1), uint32(1), uint32(1), "\"")
	f.Add(int32(1<<16+10), uint16(1), uint32(1), uint32(4), uint32(0), "x")
	f.Add(int32(1<<16+10), uint16(1), uint32(1), uint32(4), uint32(0), "\xff")
	f.Add(int32(code.PopMessage), uint16(1), uint32(3), uint32(3), uint32(0), "\xffé")
	f.Add(int32(code.HeartBeat), uint16(1), uint32(1), uint32(MaxFrame/len(`\u0000`)), uint32(0), "\x00")
	f.Fuzz(func(t *testing.T, rc int32, fields uint16, key, value, body uint32, text string) {
		const beyond = MaxFrame + 1<<10
		s := shape{
			code: code.Request(rc), fields: 1 + int(fields)%(2*maxExtFields), key: int(key % (1 << 18)),
			value: int(value % beyond), bodyBytes: int(body % beyond), text: text + "x",
		}
		for _, enc := range encodings {
			_ = sendShape(t, enc, s)
		}
	})
}

func TestAHeaderNeverOutgrowsItsLengthField(t *testing.T) {
	for _, enc := range encodings {
		c := connTo(refuser{}, newNarrow(0))
		c.maxFrame = func() int { return LargestFrame }
		c.UseEncoding(enc)
		err := c.Oneway(code.HeartBeat, fields{"k": strings.Repeat("v", maxHeadBytes)}, nil)
		check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "a header of"), true)
	}
}

func TestAnAppendedCommandIsNeverReadAsAnother(t *testing.T) {
	// The size of this name wraps to 1, and its rest reads as the field topic and some padding.
	hidden := header.Writer{Enc: header.Binary, Buf: []byte("z\x00\x00\x00\x00")}
	hidden.String("topic", "ledger")
	hidden.String("y", strings.Repeat(".", 1<<16+1-len(hidden.Buf)-3))
	name := string(hidden.Buf[:1<<16+1])
	frame := AppendCommand(nil, &Command{Enc: header.Binary}, fields{name: ""}, nil)
	check.Equal(t, "refused", errors.Is(new(Command).Parse(frame[4:]), ErrFrame), true)
}

func TestAClientKeepsToTheLimitOfItsServer(t *testing.T) {
	cl := NewClient(nil, nil)
	defer cl.Close()
	cl.LimitFrames(func(*Conn) int { return 2 * MaxFrame })
	c := connTo(refuser{}, newNarrow(math.MaxInt))
	c.owner = &cl.owner
	check.NoError(t, c.Oneway(code.SendMessage, nil, make([]byte, MaxFrame)))
	rc, _ := Verdict(c.Oneway(code.SendMessage, nil, make([]byte, 2*MaxFrame)))
	check.Equal(t, "the answer to a frame above the limit", rc, code.MessageIllegal)
}

func TestAnOverfullLinkFailsOnlyTheLastRequest(t *testing.T) {
	c := connTo(refuser{}, newNarrow(0))
	defer c.senders.Wait()
	defer c.Close()
	c.dials = true
	c.maxPending = 1 << 20
	c.sendTimeout = time.Minute
	var err error
	for err == nil {
		err = c.Oneway(code.HeartBeat, nil, make([]byte, 300<<10))
	}
	check.Equal(t, fmt.Sprint(err), errors.Is(err, ErrTooManyCalls), true)
	check.NoError(t, c.Oneway(code.HeartBeat, nil, nil))
}

func TestBothHeadersStateTheOriginOfARequest(t *testing.T) {
	for _, enc := range encodings {
		var read Command
		sent := Command{Enc: enc, origin: &Origin{Language: code.Java, Version: code.V4_9_4}}
		check.NoError(t, read.Parse(AppendCommand(nil, &sent, nil, nil)[4:]))
		check.Equal(t, "sender", fmt.Sprint(read.Language, read.Version), fmt.Sprint(code.Java, code.V4_9_4))
	}
}

func TestAVersionBeyondSixteenBitsStaysRecent(t *testing.T) {
	var read Command
	sent := Command{Enc: header.Binary, origin: &Origin{Version: 1<<16 + 1}}
	check.NoError(t, read.Parse(AppendCommand(nil, &sent, nil, nil)[4:]))
	check.Equal(t, "recent", read.Version > code.Current, true)
}

func TestAnOversizedFrameIsRefusedByItsHeader(t *testing.T) {
	const tooLong = "maxMessageSize raises it"
	for name, c := range map[string]struct {
		code                 code.Request
		headBytes, bodyBytes int
		pieceBytes           int
		needsRoom            bool
		remark               string
	}{
		"a send above maxMessageSize": {code.SendMessageV2, 4 * smallBytes, 1 << 20, 2 * smallBytes, false, "a send"},
		"a frame above the limit":     {code.EndTransaction, 4 * smallBytes, MaxFrame, 2 * smallBytes, false, tooLong},
		"one with a long header":      {code.EndTransaction, 2 * keepInput, MaxFrame, 2 * smallBytes, true, tooLong},
		"one that arrives at once":    {code.EndTransaction, 1, MaxFrame, 2 * MaxFrame, false, tooLong},
	} {
		t.Run(name, func(t *testing.T) {
			wire := newNarrow(math.MaxInt)
			conn := connTo(handlerFunc(func(r *Request) { r.Reply(code.Success, "", nil, nil) }), wire)
			conn.room = flow.NewRoom(conn.maxFrameIn, nil)
			conn.checkSend = func(*Command, int) error { return code.New(code.MessageIllegal, "too large a send") }
			h := fields{"i": strings.Repeat("p", c.headBytes)}
			stream := AppendCommand(nil, &Command{Code: int32(c.code)}, h, make([]byte, c.bodyBytes))
			var wantRoom, mostRoom int64
			if c.needsRoom {
				wantRoom = int64(len(stream) - c.bodyBytes)
			}
			stream = AppendCommand(stream, &Command{Code: int32(code.HeartBeat)}, nil, nil)
			for piece := range slices.Chunk(stream, c.pieceBytes) {
				check.NoError(t, conn.onData(bytes.Clone(piece)))
				mostRoom = max(mostRoom, conn.frameRoom)
			}
			check.Equal(t, "the most room", mostRoom, wantRoom)
			check.Equal(t, "the room at the end", conn.frameRoom, 0)
			replies := parseAll(t, wire.got)
			check.Equal(t, "replies", len(replies), 2)
			check.Equal(t, "the refusal", code.Response(replies[0].Code), code.MessageIllegal)
			check.Equal(t, string(replies[0].Remark), strings.Contains(string(replies[0].Remark), c.remark), true)
			check.Equal(t, "the request behind it", code.Response(replies[1].Code), code.Success)
		})
	}
}

func TestAnOversizedOnewayRequestIsLogged(t *testing.T) {
	conn := connTo(handlerFunc(func(*Request) { t.Error("it is served") }), newNarrow(math.MaxInt))
	core, logs := observer.New(zap.WarnLevel)
	conn.log = zap.New(core)
	check.NoError(t, conn.onData(AppendCommand(nil, &Command{Flag: flagOneway}, nil, make([]byte, MaxFrame))))
	check.Equal(t, "warnings", logs.FilterMessage("a one-way request is dropped").Len(), 1)
}

func TestAnOversizedFrameThatIsNoRequestGetsNoRoomAndNoAnswer(t *testing.T) {
	reply := AppendCommand(nil, &Command{Flag: flagResponse}, nil, make([]byte, MaxFrame))[:2*smallBytes]
	noise := slices.Concat(reply[:prefixBytes], make([]byte, 2*smallBytes))
	for name, stream := range map[string][]byte{"noise": noise, "a reply": reply} {
		wire := newNarrow(math.MaxInt)
		conn := connTo(handlerFunc(func(*Request) { t.Error("it is served") }), wire)
		conn.room = flow.NewRoom(conn.maxFrameIn, nil)
		check.Equal(t, name+" ends the connection", conn.onData(stream) != nil, name == "noise")
		check.Equal(t, "the room of "+name, conn.frameRoom, 0)
		check.Equal(t, "the answer to "+name, len(wire.got), 0)
	}
}

package listener

import (
	"strings"
	"testing"
)

func FuzzClassify(f *testing.F) {
	const proxied = "PROXY TCP4 127.0.0.2 127.0.0.1 1 2\r\n"
	for prefix, want := range map[string]protocol{
		"PR": undecided, "PRI": grpcProtocol, proxied: undecided, proxied + "PRI": grpcProtocol,
		proxied + "\x00\x00\x01": remotingProtocol, "\x16\x03\x01\x02\x00": undecided,
	} {
		if got := classify([]byte(prefix)); got != want {
			f.Errorf("%q is %d, want %d", prefix, got, want)
		}
		f.Add([]byte(prefix))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if early := classify(data[:len(data)/2]); early != undecided && early != classify(data) {
			t.Fatal("more bytes changed the decision")
		}
	})
}

func FuzzMeter(f *testing.F) {
	frame := func(kind, flags byte, data string) string {
		return string([]byte{0, 0, byte(len(data)), kind, flags, 0, 0, 0, 1}) + data
	}
	begun := strings.Repeat("p", prefaceSize) + frame(frameHeaders, 0, "") +
		frame(frameData, flagPadded, "\x02\x00\x00\x00\x00\x03a..")
	for rest, want := range map[string]int64{
		"": 6 + entrySize, frame(frameData, 0, "bc"): 0, frame(frameData, 0, "bc\x00"): 1 + entrySize,
		frame(frameReset, 0, "code"): 0, frame(frameData, flagEndStream, ""): 0,
	} {
		if got := new(meter).scan([]byte(begun + rest)); got != want {
			f.Errorf("%q leaves %d bytes, want %d", rest, got, want)
		}
		f.Add([]byte(begun + rest))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var m meter
		for i := range data {
			m.scan(data[i : i+1])
		}
		if whole := new(meter).scan(data); whole < 0 || whole != m.scan(nil) {
			t.Fatalf("%d bytes at once, %d one by one", whole, m.scan(nil))
		}
	})
}

package rocketmq

import "testing"

// javaRecallHandle was issued by Apache RocketMQ 5.5.0.
const javaRecallHandle = "djEgVG9waWNUaW1lciBicm9rZXItYSAxNzk1OTY3MjY3MDAxIDBBMDAwMDAxMDIyQjRFMEUyRjJBOTM5NUE5QTgwMDc3"

func TestRecallHandleMatchesJava(t *testing.T) {
	want := RecallHandle{"TopicTimer", "broker-a", 1795967267001, "0A000001022B4E0E2F2A9395A9A80077"}
	got, err := ParseRecallHandle(javaRecallHandle)
	if err != nil || got != want || string(want.Append(nil)) != javaRecallHandle {
		t.Errorf("parsed %+v (%v), encoded %s", got, err, want.Append(nil))
	}
}

func FuzzParseRecallHandle(f *testing.F) {
	f.Add(javaRecallHandle)
	f.Add(string(RecallHandle{"T", "b", -5, "a key"}.Append(nil)))
	f.Fuzz(func(t *testing.T, text string) {
		h, err := ParseRecallHandle(text)
		if again, _ := ParseRecallHandle(string(h.Append(nil))); err == nil && again != h {
			t.Errorf("%+v became %+v", h, again)
		}
	})
}

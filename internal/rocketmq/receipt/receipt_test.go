package receipt

import "testing"

func TestParse(t *testing.T) {
	const text = "120 1764425400000 60000 999 2 broker-a 3 121"
	want := Handle{120, 1764425400000, 60000, OrderedQueue, RetryV2, "broker-a", 3, 121}
	for _, in := range []string{text, text + " 8834412"} {
		if got, err := Parse(in); err != nil || got != want || got.String() != text || !got.Ordered() {
			t.Errorf("Parse(%q) = %v, %v", in, got, err)
		}
	}
	for _, in := range []string{"", "a b c", "1 2 3 4 0 b", "1 2 3 4 3 b 0 0", "1 2 3 4 0 b 4294967296 0"} {
		if got, err := Parse(in); err == nil {
			t.Errorf("Parse(%q) = %v, want an error", in, got)
		}
	}
}

func TestSplitTopic(t *testing.T) {
	for _, want := range []Source{Original, RetryV1, RetryV2} {
		if got, topic := SplitTopic("a_b", want.Topic("a_b", "c_d")); got != want || topic != "c_d" {
			t.Errorf("source %d splits into %d and %q", want, got, topic)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("120 1764425400000 60000 3 0 broker-a 3")
	f.Fuzz(func(t *testing.T, text string) {
		if h, err := Parse(text); err == nil {
			if again, err := Parse(h.String()); err != nil || again != h {
				t.Errorf("%v reads back as %v, %v", h, again, err)
			}
		}
	})
}

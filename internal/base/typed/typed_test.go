package typed

import (
	"strconv"
	"testing"
)

var numbers = []struct{ text, unit, want string }{
	{"7", Hours, "7"}, {"-1", Hours, "-1"}, {"7d", Hours, "168"}, {"7 Days", Hours, "168"}, {"1.5h", Minutes, "90"},
	{"5m", Seconds, "300"}, {"5m", Bytes, "5242880"}, {"1.5 KB", Bytes, "1536"}, {"010s", Millis, "10000"},
	{"90m", Hours, ""}, {"60M", Hours, ""}, {"1.000s", Millis, ""}, {"1.5", Hours, ""}, {"7d", Bytes, ""},
	{"1kk", Bytes, ""}, {"1ki", Bytes, ""}, {"1.5b", Bytes, ""}, {"0x10", Bytes, ""}, {"3kb", Bytes, "3072"},
	{"1k", Millis, ""}, {"1k", "", ""}, {"8388608t", Bytes, ""}, {"d", Hours, ""}, {"", Hours, ""},
}

func TestNumber(t *testing.T) {
	for _, c := range numbers {
		got := ""
		if n, ok := Number(c.text, c.unit); ok {
			got = strconv.FormatInt(n, 10)
		}
		if got != c.want {
			t.Errorf("%q in %q: got %q, want %q", c.text, c.unit, got, c.want)
		}
	}
}

func FuzzNumber(f *testing.F) {
	for _, c := range numbers {
		f.Add(c.text, c.unit)
	}
	f.Fuzz(func(t *testing.T, text, unit string) {
		n, ok := Number(text, unit)
		if !ok || Scale(unit, unit) == nil {
			return
		}
		if again, ok := Number(strconv.FormatInt(n, 10)+unit, unit); !ok || again != n {
			t.Errorf("%q in %q is %d, and then %d", text, unit, n, again)
		}
	})
}

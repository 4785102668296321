package rocketmq

import "testing"

func FuzzReplyAddress(f *testing.F) {
	for _, text := range []string{"", "10.0.0.5@77#123", "a#castor#", "a#castor##t", "a#castor#k#", "a#castor#k#t|1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if again := ParseReplyAddress(text).String(); again != text {
			t.Errorf("%q became %q", text, again)
		}
		want := ReplyAddress{text, "0123456789abcdef", "orders"}
		if got := ParseReplyAddress(want.String()); got != want {
			t.Errorf("%+v became %+v", want, got)
		}
	})
}

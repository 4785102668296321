package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestResourcesThatMatchNothingAreRefused(t *testing.T) {
	for text, valid := range map[string]bool{
		"*": true, "Topic:*": true, "topic:Or-d_1*": true, "Group:ns%g": true, "Topic:%RETRY%g+T": true,
		"Topic:%LMQ%a/b c": true, "Cluster:east.1": true, "User:Ann Lee": true,
		"Topic:A;Topic:B": false, "Topic:A，Topic:B": false, "Topic:A Topic:B": false, "Group:a.b": false,
		"Topic:A+B": false, "Topic:A\u200b": false, "Topic:A*;Topic:B*": false, "Cluster:C;Topic:T": false,
	} {
		if err := CheckResource(text); (err == nil) != valid {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestParseTags(t *testing.T) {
	for text, want := range map[string]string{
		"": "[] <nil>", " * ": "[] <nil>", "b || a": "[a b] <nil>", "已付:1.0": "[已付:1.0] <nil>", "a|b||": "[a|b] <nil>",
		"a|b": "'|'", "a;b": "';'", "a,b": "','", "a，b": "'，'", "a or b": "' '", "a||*": "'*'", "n>5": "'>'",
		"'a'": "one tag", "a\u200b": "one tag", "a||b|c": "'|'", "||": "no tag", "|| ||": "no tag",
	} {
		if tags, err := ParseTags(text); !strings.Contains(fmt.Sprint(tags, " ", err), want) {
			t.Errorf("%q: got %q, %v, want %s", text, tags, err, want)
		}
	}
}

func FuzzNamesAndTags(f *testing.F) {
	f.Add("Topic:a || b")
	f.Fuzz(func(t *testing.T, text string) {
		_ = CheckResource(text)
		tags, err := ParseTags(text)
		if all := slices.Contains([]string{"", "*"}, strings.TrimSpace(text)); err == nil && all != (len(tags) == 0) {
			t.Errorf("%q selects %q", text, tags)
		}
	})
}

package pod

import (
	"strings"
	"testing"
)

func FuzzParse(f *testing.F) {
	for _, text := range []string{"", "mq/mq-broker-a-1/node.example", "mq/a/", "/a/b", "mq/a b/c", "a/b/c\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := Parse(text)
		if err != nil {
			text = ""
		}
		if p.Encode() != text || strings.ContainsAny(text, " \n'$") {
			t.Errorf("%q is read as %#v (%v)", text, p, err)
		}
	})
}

func TestAPodNeedsItsNamespace(t *testing.T) {
	t.Setenv("CASTOR_POD", "mq-broker-a-12")
	t.Setenv("CASTOR_NAMESPACE", "")
	if p, err := FromEnvironment(); err == nil {
		t.Errorf("%v is accepted without a namespace", p)
	}
	t.Setenv("CASTOR_NAMESPACE", "mq")
	if n, known := Own().Ordinal(); n != 12 || !known {
		t.Errorf("the ordinal is %d, %v", n, known)
	}
}

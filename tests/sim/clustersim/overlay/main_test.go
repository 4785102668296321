package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRulesMatchGoAndTheTree(t *testing.T) {
	t.Chdir("../../../..")
	goroot := check.Must(exec.Command("go", "env", "GOROOT").Output())
	_, err := build(strings.TrimSpace(string(goroot)), "")
	check.NoError(t, err)
}

func TestRuleMustMatch(t *testing.T) {
	for want, r := range map[string]rule{
		"x b b <nil>":   replace("f", "a", "x"),
		"a x x <nil>":   {file: "f", old: "b", new: "x", all: true},
		"has 2 matches": replace("f", "b", "x"),
		"has 0 matches": {file: "f", old: "c", new: "x", all: true},
	} {
		files := tree{"f": []byte("a b b")}
		err := files.apply(".", r)
		if got := fmt.Sprint(string(files["f"]), " ", err); !strings.Contains(got, want) {
			t.Errorf("%+v gives %q, want %q", r, got, want)
		}
	}
}

package mqadmin

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestCopyACLCopiesWhatItCan(t *testing.T) {
	rules := func(subject string, decisionsAndResources ...string) body.AclInfo {
		var entries []body.PolicyEntryInfo
		for _, text := range decisionsAndResources {
			decision, resource, _ := strings.Cut(text, " ")
			e := body.PolicyEntryInfo{Resource: resource, Actions: []string{"Pub"}, Decision: decision}
			entries = append(entries, e)
		}
		return body.AclInfo{Subject: subject, Policies: []body.PolicyInfo{{PolicyType: "Custom", Entries: entries}}}
	}
	var copied []string
	out, s, err := runLine(t, "copyAcl -f from:1 -t to:1", responses{
		code.AuthListACL: []body.AclInfo{
			rules("User:a", "Allow Topic:a*b", "Allow Topic:a"), rules("User:b", "Allow Topic:*", "Deny Topic:a*b"),
			rules("User:c", "Allow Topic:c"),
		},
		code.AuthCreateACL: func(_ string, fields map[string]string) any {
			copied = append(copied, fields["subject"])
			return nil
		},
	})
	check.Equal(t, "subjects that got rules", fmt.Sprint(copied), "[User:a User:c]")
	check.Equal(t, "output", out, "copy acl of User:c from from:1 to to:1 success.\n")
	check.Equal(t, "error", fmt.Sprint(err), "the ACLs of 2 of 3 subjects were not copied completely")
	check.Equal(t, s.stderr.String(), strings.Count(s.stderr.String(), "a*b"), 2)
}

func TestPasswordsComeFromAFileOrStandardInput(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	for text, want := range map[string]string{
		"pw": "pw", "\uFEFFp w\r\nsecond line": "p w", "pw\rrest": "pw", "": "", " \npw": "",
		"pw \r\n": "pw", "\xff\xfep\x00w\x00": "pw", "p\x00w\x00": "", "p\xe4ss": "", "pw\u200b": "",
	} {
		check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		for _, source := range []string{path, "-"} {
			var warnings strings.Builder
			reader := &tool{stdin: strings.NewReader(text), out: bufio.NewWriter(io.Discard), stderr: &warnings}
			got, err := reader.readPassword(source)
			if source == path {
				check.Equal(t, "warning for "+text, warnings.Len() > 0, strings.Contains(text, "second") ||
					strings.Contains(text, "rest"))
			}
			check.Equal(t, fmt.Sprintf("%q: %v", text, err), fmt.Sprint(got, err != nil), fmt.Sprint(want, want == ""))
		}
	}
	for options, want := range map[string]string{"": "one of -p and", " -p x --passwordFile " + path: "not both"} {
		_, _, err := runLine(t, "createUser -b to:1 -u u"+options, nil)
		check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), want), true)
	}
}

func TestOnlyABodyInAPipeIsNotEscaped(t *testing.T) {
	const text = "a\x1b[2J\u202e\r\x9b\t世\n"
	const name = `a\u001b[2J\u202e\u000d` + "\uFFFD" + `\u0009世\u000a`
	for terminal, want := range map[bool]string{false: text, true: `a\u001b[2J\u202e\u000d` + "\uFFFD\t世\n"} {
		out, _, _ := withTool(t, nil, func(tool *tool) error {
			tool.terminal = terminal
			tool.printf("%s\n", text)
			tool.printBody(text)
			return nil
		})
		check.Equal(t, "output", out, name+"\n"+want+"\n")
	}
}

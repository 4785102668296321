package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

// Package mqadmin parses the options of these commands, whose work no daily command does.
var rareRemedies = strings.Fields(`addWritePerm assignBrokerName cleanBrokerMetadata deleteKvConfig dismissConflicts
	deleteExpiredCommitLog electMaster forgetProxy giveUpColdObject joinCluster remappingStaticTopic
	resumeCheckHalfMessage reviveQuorum updateControllerConfig`)

func TestEveryRemedyOfAnAlertParses(t *testing.T) {
	for _, line := range manual.Remedies(t) {
		in := program().Resolve(line.Args)
		if in.OwnHelp {
			check.Equal(t, line.String()+" needs castor admin", slices.Contains(rareRemedies, in.Args[0]), true)
		} else if _, err := cli.ParseOperands(flagsOf(t, in), in.Args, in.Operands); err != nil {
			t.Errorf("%v: %v", line, err)
		}
	}
}

// The other findings name their commands within a sentence, often without operands.
func TestEveryCommandThatTheStatusNamesExists(t *testing.T) {
	literal := regexp.MustCompile(`//.*|"(?:[^"\\]|\\.)*"`)
	mention := regexp.MustCompile(`(castor|mqadmin) ([\w %=-]+)`)
	files := check.Must(filepath.Glob("../../app/admin/status/*.go"))
	found := 0
	for _, file := range append(files, "../../internal/format/format.go") {
		source := regexp.MustCompile(`" ?\+\s*"`).ReplaceAllString(string(check.Must(os.ReadFile(file))), "")
		for _, text := range literal.FindAllString(source, -1) {
			if text[0] == '/' || strings.HasSuffix(file, "_test.go") || strings.Contains(text, "newer castor") {
				continue
			}
			for _, m := range mention.FindAllStringSubmatch(text, -1) {
				found++
				checkMention(t, m[1], strings.Fields(m[2]))
			}
		}
	}
	check.Equal(t, "commands were found", found > 0, true)
}

func checkMention(t *testing.T, tool string, words []string) {
	if words[0] == "admin" {
		tool, words = "mqadmin", words[1:]
	}
	if tool == "mqadmin" { // castor consumer does not change the consumer group of the probes.
		isRare := slices.Contains(rareRemedies, words[0]) || words[0] == "updateSubGroup"
		check.Equal(t, words[0]+" needs mqadmin", isRare, true)
		return
	}
	in := program().Resolve(words)
	if len(in.Sub) > 0 && len(in.Args) > 0 && in.Args[0][0] == '%' { // The drills run what is put in there.
		return
	}
	flags := flagsOf(t, in)
	for _, word := range in.Args {
		if name, isFlag := strings.CutPrefix(word, "-"); isFlag && flags.Lookup(name) == nil {
			t.Errorf("castor %q has no flag %s", words, word)
		}
	}
}

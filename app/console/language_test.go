package console

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// TestChineseIsComplete takes every string that starts like a sentence for a label.
func TestChineseIsComplete(t *testing.T) {
	literal := regexp.MustCompile(`"((?:%s\.? )?[A-Z][a-z ][^"\n]*)"`)
	identifier := regexp.MustCompile(`^(\w+(-\w+)+|Origin|BenchmarkTest|ConsumeMessageThread_|Castor\w*)$`)
	for _, file := range append(check.Must(filepath.Glob("*.go")), "assets/page.html") {
		for _, match := range literal.FindAllStringSubmatch(string(check.Must(os.ReadFile(file))), -1) {
			en := match[1]
			if chinese()[label(en)] == "" && !identifier.MatchString(en) && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s: no translation of %q", file, en)
			}
		}
	}
	for _, r := range alertrule.All() {
		for _, text := range []string{
			r.Format, r.Remedy, r.PodRemedy, r.OfflineFormat, r.OfflineRemedy, r.GrouplessFormat, r.LastResort,
		} {
			if text != "" && chinese()[label(text)] == "" {
				t.Errorf("%s: no translation of %q", r.Name, text)
			}
		}
	}
}

func TestEveryReasonHasATranslationUnderItsID(t *testing.T) {
	call, joint := regexp.MustCompile(`reasonf\(\s*"([^"]*)"`), regexp.MustCompile(`" ?\+\s*"`)
	found := 0
	for _, file := range check.Must(filepath.Glob("../admin/status/*.go")) {
		text := joint.ReplaceAllString(string(check.Must(os.ReadFile(file))), "")
		for _, match := range call.FindAllStringSubmatch(text, -1) {
			found++
			check.Equal(t, match[1]+" is translated", chinese()[label(match[1])] != "", true)
		}
	}
	check.Equal(t, "reasons were found", found > 0, true)
}

// No pattern would match this name, and none may translate it.
func TestAReasonKeepsItsNames(t *testing.T) {
	got := (&page{Lang: "zh"}).explain(status.Reason{
		ID: "%s cannot take sends: %v", Args: []any{"on disk", status.Reason{Text: "the disk hangs"}},
	})
	check.Equal(t, got, strings.Join(englishWords(got), " "), "on disk")
}

func TestTranslationsUseEveryArgumentOnce(t *testing.T) {
	for en, zh := range chinese() {
		want, got := verbSyntax().FindAllString(string(en), -1), verbSyntax().FindAllString(zh, -1)
		placed := make([]string, len(got))
		for i, verb := range got {
			if len(verb) > 2 {
				i = min(int(verb[2]-'1'), len(got)-1)
			}
			placed[i] = "%" + verb[len(verb)-1:]
		}
		if !slices.Equal(placed, want) {
			t.Errorf("%q does not fit %q", zh, en)
		}
	}
}

// sentenceSources names the code whose English reaches the pages. After a file come the functions
// and variables that matter, if not all do.
var sentenceSources = []string{
	"app/admin/status/[^bu]*.go", // The console uses neither brief.go nor upgrade.go.
	"app/admin/adminclient/broker.go VersionOlder VersionUnknown Version ServerVersion",
	"app/admin/adminclient/compare.go", "app/admin/adminclient/errors.go",
	"app/admin/adminclient/preview.go Notes",
	"app/admin/adminclient/deadletter*.go", "app/admin/adminclient/span.go",
	"app/admin/adminclient/restore*.go lossesAfter awaitRoute notKept Refusal",
	"broker/internal/undelete/*.go losses obstacle errExpired errRetiring errIncomplete",
	"broker/internal/metadata/meta/*.go CheckUnused",
	"app/admin/adminclient/redeliver.go", "app/admin/redeliver/*.go",
	"message/filter/search_parse.go",
	"app/admin/content/*.go NewFilter parsePath Gaps Hints",
	"app/admin/find/*.go WhyNoTrace ErrNoTraceTopic",
	"internal/rocketmq/routeext/*.go String",
	"app/admin/planner/override*.go", "app/admin/planner/queues.go",
	"app/admin/planner/ordered.go whyOrdered HasFixedList AtLastMove hasKeys",
	"internal/cluster/controller.go ErrNoLeader", "namesrv/named.go Reason",
	"internal/cluster/access.go", "proxy/internal/upstream/cluster.go Trouble Ready",
	"proxy/internal/guard/*.go errNoUsers",
	"broker/internal/replication/ha/guarantee.go", "broker/internal/replication/ha/tail.go reason",
	"broker/internal/replication/replica/catchup.go String",
	"broker/internal/replication/ha/*.go CheckSend CheckHealth errUnconfirmed errTooFewInSync",
	"broker/internal/replication/ha/*.go zoneRefusal describeShortfall suffix",
	"broker/internal/observe/metrics/*.go replicaNotes pinStatus",
	"store/store.go ErrDiskFull errRoomKept errIncomplete errStalled errDamaged errJoining",
	"broker/internal/replication/readiness/joined.go", "broker/internal/replication/readiness/judge.go",
	"broker/internal/retention/archive/settings.go Conflict",
	"broker/internal/replication/settings/status.go reportLocked", "broker/internal/journal/term.go ErrInterrupted",
	"controller/*.go Reason Why explain describe describeAddrs",
	// Why a server is not ready.
	"controller/*.go trouble troubleLost ready", "namesrv/*.go ready",
	"broker/internal/replication/readiness/*.go errDiskHangs errDrained",
	"broker/internal/metadata/reconcile/gate.go errHeld", "broker/internal/replication/settings/status.go Exposed",
}

// TestServersSentencesAreTranslated fails when a server gains or rewords a sentence. Each run of
// words in its strings must be part of an entry of assets/zh.
func TestServersSentencesAreTranslated(t *testing.T) {
	verbs, words := regexp.MustCompile(`%[-+#.\d]*[a-z]`), regexp.MustCompile(`[a-z] | [a-z]`)
	known := slices.Collect(maps.Keys(chinese()))
	for _, source := range sentenceSources {
		fields := strings.Fields(source)
		literals := stringsIn(t, fields[0], fields[1:])
		if len(literals) == 0 {
			t.Errorf("%s has no strings", source)
		}
		for _, text := range literals {
			for _, part := range verbs.Split(text, -1) {
				covers := func(en label) bool { return strings.Contains(string(en), strings.Trim(part, " ,;:")) }
				if words.MatchString(part) && !slices.ContainsFunc(known, covers) {
					t.Errorf("%s: assets/zh/servers.json lacks %q", fields[0], text)
					break
				}
			}
		}
	}
}

// untranslated matches the calls whose strings are command lines or patterns, which have no translation.
var untranslated = regexp.MustCompile(`^cmdline\.Build$|\.With$|^regexp\.MustCompile$`)

// stringsIn returns the strings of the declarations of some names, and of assignments to them.
func stringsIn(t *testing.T, glob string, names []string) (literals []string) {
	named := func(e ast.Expr) bool {
		if selector, ok := e.(*ast.SelectorExpr); ok {
			e = selector.Sel
		}
		ident, ok := e.(*ast.Ident)
		return ok && slices.Contains(names, ident.Name)
	}
	collect := func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			literals = append(literals, check.Must(strconv.Unquote(literal.Value)))
		}
		_, imported := n.(*ast.ImportSpec)
		call, isCall := n.(*ast.CallExpr)
		isCode := isCall && untranslated.MatchString(types.ExprString(call.Fun))
		return !imported && !isCode
	}
	for _, path := range check.Must(filepath.Glob("../../" + glob)) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		check.NoError(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			selected := len(names) == 0
			switch n := n.(type) {
			case *ast.FuncDecl:
				selected = named(n.Name)
			case *ast.ValueSpec:
				selected = named(n.Names[0])
			case *ast.KeyValueExpr:
				selected = named(n.Key)
			case *ast.AssignStmt:
				selected = slices.ContainsFunc(n.Lhs, named)
			}
			if selected {
				ast.Inspect(n, collect)
			}
			return !selected
		})
	}
	return literals
}

func TestEveryStateReasonAndCauseIsExplained(t *testing.T) {
	for _, name := range stringsIn(t, "internal/rocketmq/adminext/find.go", nil) {
		explained := states[adminext.State(name)].name + stateReasons[adminext.Reason(name)] +
			gapCauses[adminext.Cause(name)]
		if explained == "" && !strings.HasPrefix(name, "json:") {
			t.Errorf("find.go does not explain %q", name)
		}
	}
}

// englishWords returns the words of a text that are neither names nor terms that Chinese keeps.
func englishWords(text string) []string {
	text = regexp.MustCompile("`castor [^`]*`").ReplaceAllString(text, "")
	const terms = "apache|embedded|broker|mqadmin|castor|key|id|ms|add|group|retire|status|mirror|" +
		"host|replace|lag|find|true|missed|list|protobuf"
	name := regexp.MustCompile(`(?i)^(` + terms + `|.|.*[\d_%=].*|.*[./:-]\w.*|\W+)$|(?-i:^[A-Z]+$|.[A-Z])`)
	return slices.DeleteFunc(regexp.MustCompile(`[\w%./=:-]+`).FindAllString(text, -1), name.MatchString)
}

func TestComposedSentences(t *testing.T) {
	p := &page{Lang: "zh"}
	for _, text := range []string{
		"all 3 replicas in sync have the message, in memory, on disk about 500ms later; it survives the loss of 2 of " +
			"them; the copies are in 3 zones, so it survives the loss of a zone",
		"2 of 3 replicas in sync have the message, on disk (a majority of dLegerPeers at least); it survives the " +
			"loss of any 1 of them; the copies are in at least 2 zones",
		"2 of 3 replicas in sync have the message, on disk; it survives the loss of any 1 of them; the copies may " +
			"all be in one zone",
		"all 3 replicas in sync have the message, 2 of them on disk; it survives the loss of 2 of them, or a power " +
			"loss of all; the copies are in 3 zones, so it survives the loss of a zone",
		"nothing is acknowledged: 1 replica is in sync, 2 are needed (minInSyncReplicas and inSyncReplicas)",
		"nothing is acknowledged: 1 of the 2 required zones are in sync (minInSyncZones)",
		"the master alone has the message, in memory, on disk about 1s later: no other replica is in sync",
		"b-1 cannot take sends: the master is absent: connect to 10.0.0.1:1: dial tcp 10.0.0.1:1: connect: " +
			"connection refused",
		"b-1 cannot take sends: there is no master: the election waits for replica 1 at h:1, the broker at h:2, " +
			"which may hold acknowledged messages that the others lack; to go on with the log of replica 3, run " +
			"mqadmin electMaster -c C -bn b-1 -b 3 --acceptLoss",
		"b-1 cannot take sends: too few replicas of b-1 confirm messages: the SyncStateSet is [1 2], connected " +
			"replicas: 0, minInSyncReplicas: 2; check the other brokers and the controllers",
		"b-1 cannot fail over: the master's loss would leave 1 in sync, and minInSyncReplicas is 2",
		"broker 2 was named, accepting a loss",
		`topic "T": readQueueNums is 1 on a, 2 on b; writeQueueNums is 6 on a, 4 on b, unset on c; not on d, e`,
		"failed on 2 of 3 servers: CODE: 17  DESC: topic[T] not exist BROKER: h:1; context deadline exceeded",
		"CODE: 16  DESC: User:u has no permission to access Topic:T from 10.0.0.1, no matched policies. BROKER: h:1",
	} {
		if got := p.sentence(text); len(englishWords(got)) > 0 {
			t.Errorf("%q became %q", text, got)
		}
	}
	for text, want := range map[string]string{
		"some new error: with a colon, and a comma": "some new error: with a colon, and a comma",
		"the topic Down does not exist":             "主题 Down 不存在",
	} {
		check.Equal(t, text, p.sentence(text), want)
	}
}

func TestErrorsAreWords(t *testing.T) {
	for want, err := range map[string]adminclient.ResponseError{
		"the topic ordrs does not exist": {
			Code: code.TopicNotExist, Remark: "No topic route info in name server for the topic: ordrs\nSee https://x",
		},
		"the consumer group g does not exist (from h:1)": {
			Code: code.SubscriptionGroupNotExist, Remark: "Group g not exist!", Addr: "h:1",
		},
		"the server does not support this request": {Code: code.RequestCodeNotSupported, Remark: "request type 9"},
		"this; and that (from h:1)":                {Code: code.SystemError, Remark: "this; and that", Addr: "h:1"},
		"the server refuses with SYSTEM_BUSY":      {Code: code.SystemBusy},
	} {
		check.Equal(t, err.Error(), (&page{}).sentence(err.Error()), want)
	}
}

func FuzzSentence(f *testing.F) {
	f.Add("a cannot take sends: CODE: 17  DESC: topic[%s] BROKER: h; a: b: c")
	f.Fuzz(func(t *testing.T, text string) {
		got := (&page{Lang: "zh"}).sentence(text)
		if strings.Contains(got, "%!") && !strings.Contains(text, "%") {
			t.Errorf("%q became %q", text, got)
		}
	})
}

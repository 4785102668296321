package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/cli"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

const repositoryRoot = "../.."

// recipes lists code blocks of the manual, which run in this order in one shell. tests/deploy runs
// those of the README and of install.md.
var recipes = []struct {
	page, marker  string // The first block of page that contains marker is run.
	before, after string // Setup and checks that the page does not print.
	want          string
}{
	{
		page: "docs/start/running.md", marker: "nohup", want: "SEND_OK",
		after: "until mqadmin updateTopic -c DefaultCluster -t Orders; do sleep 1; done\n" +
			"mqadmin sendMessage -t Orders -p hello",
	},
	{
		page: "docs/reference/mqadmin.md", marker: "clusterList", want: "Diff Total",
		before: "mqadmin updateSubGroup -c DefaultCluster -g billing\n" +
			"mqadmin resetOffsetByTime -g billing -t Orders -s 0",
	},
	{
		page: "docs/develop/pop.md", marker: "setConsumeMode", want: "POP",
		before: "mqadmin updateSubGroup -c DefaultCluster -g Billing",
	},
	{page: "docs/operate/topics.md", marker: "create Payments", want: "Deleted the topic Payments"},
	{page: "docs/operate/topics.md", marker: "-queues 16", want: "16           16"},
	{page: "docs/operate/command-line.md", marker: "accounting", want: "master"},
	{page: "docs/operate/settings.md", marker: "config set", want: "-> 720 h"},
	{page: "docs/operate/limits.md", marker: "quota set", want: "Deleted the quotas"},
	{page: "docs/operate/settings.md", marker: "config get", want: "720"},
	{page: "docs/operate/command-line.md", marker: "greeting-1", want: "first\nsecond\n"},
	{
		page: "docs/operate/command-line.md", marker: "GreetingsCopy", want: "second",
		after: "castor consume GreetingsCopy",
	},
	{page: "docs/operate/command-line.md", marker: "-where", want: `"price": 25`},
	{page: "docs/operate/command-line.md", marker: "castor bundle", after: "tar tf support.tar.gz", want: "log.txt"},
	{
		page: "docs/develop/sending.md", marker: "dedup.window", want: "dedup.window.seconds=60",
		before: "castor topic create orders -queues 2", after: "castor topic show orders",
	},
	{
		page: "docs/operate/apply.md", marker: "cat >", want: "needs no change",
		before: "echo 'a long password' > shop.secret",
	},
	{page: "docs/start/running.md", marker: "mqshutdown", want: "OK"},
	{
		page: "docs/migrate/stores.md", marker: "store export", want: "dedup.window",
		after: "cat store/config/topics.json",
	},
	{
		page: "docs/start/running.md", marker: "nohup", want: "BODY: hello",
		after: "until mqadmin printMsg -t Orders; do sleep 1; done",
	},
	{page: "docs/start/running.md", marker: "mqshutdown", want: "OK"},
}

// recipeSetup confines the servers to the test's loopback address and keeps their files small. The
// test binary stands in for the result of make build.
const recipeSetup = `set -e
export PATH="$HOME/bin:$PATH" ROCKETMQ_BIND_ADDRESS=HOST ROCKETMQ_BROKER_IP1=HOST ROCKETMQ_BROKER_IP2=HOST
export ROCKETMQ_NAMESRV_ADDR=HOST:9876 ROCKETMQ_MAPPED_FILE_SIZE_COMMIT_LOG=8m ROCKETMQ_MESSAGE_INDEX_ENABLE=false
export NAMESRV_ADDR=HOST:9876
ln -s . bin
`

func TestManualRecipes(t *testing.T) {
	const separator = "END-OF-RECIPE"
	c, pages, script := install(t, 97), manual.Pages(t, repositoryRoot), recipeSetup
	check.NoError(t, os.CopyFS(filepath.Join(c.dir, "conf"), os.DirFS(filepath.Join(repositoryRoot, "conf"))))
	for _, r := range recipes {
		blocks := manual.Blocks(pages[r.page])
		i := slices.IndexFunc(blocks, func(block string) bool { return strings.Contains(block, r.marker) })
		if i < 0 {
			t.Fatalf("%s has no code block with %q", r.page, r.marker)
		}
		script += strings.Join([]string{r.before, blocks[i], r.after, "echo " + separator, ""}, "\n")
	}
	shell := c.shell("exec >recipes.log 2>&1\n" +
		strings.NewReplacer("127.0.0.1", c.host, "localhost", c.host).Replace(script))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check.NoError(t, shell.Start())
	killGroup := func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	defer killGroup()
	defer time.AfterFunc(2*time.Minute, killGroup).Stop()
	if err := shell.Wait(); err != nil {
		t.Fatalf("%v:\n%s", err, c.log("recipes"))
	}
	outputs := strings.Split(c.log("recipes"), separator)
	for i, r := range recipes {
		if !strings.Contains(outputs[i], r.want) {
			t.Errorf("%s, block with %q: want %q in:\n%s", r.page, r.marker, r.want, outputs[i])
		}
	}
}

// TestManualOptions compares the manual's commands with their help texts. Package admin checks
// mqadmin's, and package lint those of make and the test runners.
func TestManualOptions(t *testing.T) {
	c, helpTexts := install(t, 97), map[string]string{}
	option := regexp.MustCompile(`^--?([a-z][\w-]*)`)
	for _, line := range manual.Commands(manual.Pages(t, repositoryRoot)) {
		name, args := line.Program, line.Args
		if name == "castor" && len(args) > 0 {
			name, args = args[0], args[1:]
		} else if !strings.HasPrefix(name, "mq") || name == "mqadmin" {
			continue
		}
		if strings.HasSuffix(name, ":") || name == "-h" || name == "admin" { // A log line, the list, or mqadmin.
			continue
		}
		if !slices.ContainsFunc(program().Sub, func(c cli.Command) bool { return c.Name == name || c.Alias == name }) {
			t.Errorf("%v: unknown command", line)
			continue
		}
		if len(args) > 0 && !option.MatchString(args[0]) {
			name += " " + args[0]
		}
		for _, arg := range args {
			m := option.FindStringSubmatch(arg)
			if m == nil || m[1] == "h" {
				continue
			}
			if helpTexts[name] == "" {
				out, _ := c.shell("./castor " + name + " -h").CombinedOutput() // Only the text matters.
				helpTexts[name] = string(out)
			}
			if !regexp.MustCompile(`(?m)^\s+--?` + m[1] + `\s`).MatchString(helpTexts[name]) {
				t.Errorf("%v: %s is not in the help text:\n%s", line, arg, helpTexts[name])
			}
		}
	}
	if len(helpTexts) == 0 {
		t.Error("found no commands")
	}
}

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

const repositoryRoot = "../.."

// recipe is a code block of the manual. Its output must match the sample that follows it, if any.
type recipe struct {
	page, marker  string // The first block of page that contains marker is run.
	before, after string // Setup and checks that the page does not print.
	want          string
	ignore        *regexp.Regexp // What it matches in the sample and the output is not compared.
}

func (r recipe) step(t *testing.T, pages map[string]string) manual.Step {
	t.Helper()
	steps := manual.Steps(pages[r.page])
	i := slices.IndexFunc(steps, func(s manual.Step) bool { return strings.Contains(s.Commands, r.marker) })
	if i < 0 {
		t.Fatalf("%s has no code block with %q", r.page, r.marker)
	}
	return steps[i]
}

// recipes run on one broker. tests/deploy runs those of the README and of install.md.
var recipes = []recipe{
	{
		page: "docs/deploy/daemons.md", marker: "nohup", want: "SEND_OK",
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
	{page: "docs/operate/command-line.md", marker: "consumer create", want: "master"},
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
	{page: "docs/deploy/daemons.md", marker: "mqshutdown", want: "OK"},
	{
		page: "docs/migrate/stores.md", marker: "store export", want: "dedup.window",
		after: "cat store/config/topics.json",
	},
	{
		page: "docs/deploy/daemons.md", marker: "nohup", want: "BODY: hello",
		after: "until mqadmin printMsg -t Orders; do sleep 1; done",
	},
	{
		page: "docs/operate/restore.md", marker: "topic restore", want: "hello",
		before: "castor topic delete Orders\ncastor consumer delete billing", after: "castor consume Orders",
	},
	{page: "docs/deploy/daemons.md", marker: "mqshutdown", want: "OK"},
}

// protectedRecipes run on one broker that checks its users.
var protectedRecipes = []recipe{
	{
		page: "docs/deploy/daemons.md", marker: "nohup",
		after: "export ROCKETMQ_ACCESS_KEY=root ROCKETMQ_SECRET_KEY=change-me\n" +
			"until castor topic create orders; do sleep 1; done",
	},
	{page: "docs/deploy/security.md", marker: "user check"},
	{page: "docs/deploy/security.md", marker: "-keep-old", want: "Ended the old password"},
	{page: "docs/deploy/security.md", marker: "castor doctor"},
	{
		page: "docs/operate/history.md", marker: "castor history",
		before: "castor config set fileReservedTime=30d\nuntil castor history | grep Reserved; do sleep 1; done",
	},
}

// byChance matches what differs between two runs of the tutorial: the lines of a wait, the version,
// who has won an election, and which proxies have reported to the brokers so far.
var byChance = regexp.MustCompile(`(?m)^waiting: .*|\(Castor .*\)|\b(leader|follower)\b|` +
	`\b(master|replica) +[-\d]|bytes (not confirmed|behind, in sync)|^proxies$|^.*:8081 +up .*|, proxy .*|,proxy`)

// tutorialRecipes returns every block of the tutorial. Before the last one stops the cluster, they
// ask for its status and check the size of its data.
func tutorialRecipes(pages map[string]string) (all []recipe) {
	for _, step := range manual.Steps(pages[tutorialPage]) {
		all = append(all, recipe{page: tutorialPage, marker: step.Commands, ignore: byChance})
	}
	return slices.Insert(all, len(all)-1, recipe{
		page: "docs/operate/monitoring.md", marker: "castor status", want: "all 3 replicas",
		ignore: byChance,
		before: "until castor status | grep 'all is well'; do sleep 1; done\n" +
			"test $(du -sm data | cut -f 1) -lt 100",
		after: `castor status | grep "^ *master .* bytes not confirmed"` + "\n" +
			`castor status | grep "^ *replica .* HOST:10911 .*in sync"`, // The killed master now follows.
	})
}

// recipeSetup confines the servers to the test's loopback address and keeps their files small. The
// test binary stands in for the result of make build. As at a terminal, nohup writes to a file.
const recipeSetup = `set -e
export PATH="$HOME/bin:$PATH" ROCKETMQ_BIND_ADDRESS=HOST ROCKETMQ_BROKER_IP1=HOST ROCKETMQ_BROKER_IP2=HOST
export ROCKETMQ_NAMESRV_ADDR=HOST:9876 ROCKETMQ_MAPPED_FILE_SIZE_COMMIT_LOG=8m ROCKETMQ_MESSAGE_INDEX_ENABLE=false
export NAMESRV_ADDR=HOST:9876
ln -s . bin
nohup() { command nohup "$@" >>servers.log 2>&1; }
`

func TestManualRecipes(t *testing.T) {
	install(t).follow(recipeSetup, recipes)
}

func TestManualRecipesWithUsers(t *testing.T) {
	settings := printed(t, "docs/deploy/security.md", "Turning users on")[0]
	install(t).follow(recipeSetup+"cat >>conf/broker.conf <<'END'\n"+settings+"END\n", protectedRecipes)
}

func TestTutorial(t *testing.T) {
	c := install(t)
	setup := fmt.Sprintf(`set -e
ln -s . bin
sed -i 's/127[.]0[.]0[.]1/HOST/g; s/127[.]0[.]0[.]2/%s/g; s/127[.]0[.]0[.]3/%s/g' conf/tutorial/*
export PATH="$HOME/bin:$PATH" ROCKETMQ_PORT_KEEPER_MILLIS=0 ROCKETMQ_WATCHDOG_TIMEOUT_MILLIS=0
`, c.neighbour(1), c.neighbour(2))
	c.follow(setup, tutorialRecipes(manual.Pages(t, repositoryRoot)))
}

// comparedElsewhere names the tests that compare all samples of a page without being recipes.
var comparedElsewhere = map[string]string{
	"docs/deploy/hosts.md":         "tests/deploy/test_hosts.py",
	"docs/deploy/kubernetes.md":    "tests/deploy/test_chart.py",
	"docs/deploy/rotation.md":      "tests/deploy/hosts_under_load.py",
	"docs/deploy/sites.md":         "tests/deploy/test_hosts.py",
	"docs/migrate/mirror.md":       "app/mirror/manual_test.go",
	"docs/migrate/move.md":         "tests/clients/migration/move.py",
	"docs/operate/cold-storage.md": "app/cli/backupcmd/manual_test.go",
	"docs/operate/disks.md":        "tests/deploy/test_hosts.py",
	"docs/operate/find.md":         "app/cli/clustercmd/manual_test.go",
	"docs/operate/traces.md":       "proxy/trace_test.go",
	sizingPage:                     "cmd/castor/tasks_linux_test.go",
}

func TestEverySampleIsCompared(t *testing.T) {
	pages, compared := manual.Pages(t, repositoryRoot), map[manual.Step]bool{}
	for _, r := range slices.Concat(recipes, protectedRecipes, tutorialRecipes(pages)) {
		compared[r.step(t, pages)] = true
	}
	for _, step := range manual.Steps(pages["README.md"]) {
		compared[step] = true // tests/deploy/test_readme.py accounts for each of its blocks.
	}
	for page, file := range comparedElsewhere {
		source := string(check.Must(os.ReadFile(filepath.Join(repositoryRoot, file))))
		for _, step := range manual.Steps(pages[page]) {
			compared[step] = strings.Contains(source, strings.TrimPrefix(page, "docs/")) &&
				(strings.Contains(source, "step.Sample") || strings.Contains(source, "manual.compare("))
		}
	}
	for page, text := range pages {
		for _, step := range manual.Steps(text) {
			if step.Sample != "" && !compared[step] && !strings.HasPrefix(page, "docs/internals/") {
				t.Errorf("%s: no test compares this sample; add its commands to recipes:\n%s", page, step.Sample)
			}
		}
	}
}

// follow runs a script and then the recipes in one shell, and checks what each recipe prints.
func (c *cluster) follow(script string, recipes []recipe) {
	const separator, edge = "END-OF-RECIPE", "EDGE-OF-BLOCK"
	t, pages := c.t, manual.Pages(c.t, repositoryRoot)
	check.NoError(t, os.CopyFS(filepath.Join(c.dir, "conf"), os.DirFS(filepath.Join(repositoryRoot, "conf"))))
	for _, r := range recipes {
		script += strings.Join([]string{r.before, r.step(t, pages).Commands, r.after}, "\necho "+edge+"\n")
		script += "\necho " + separator + "\n"
	}
	hosts := strings.NewReplacer("127.0.0.1", c.host, "localhost", c.host,
		"127.0.0.2", c.neighbour(1), "127.0.0.3", c.neighbour(2))
	shell := c.shell("exec >recipes.log 2>&1\n" + hosts.Replace(script))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check.NoError(t, shell.Start())
	killGroup := func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	defer killGroup()
	defer time.AfterFunc(2*time.Minute, killGroup).Stop()
	if err := shell.Wait(); err != nil {
		servers, _ := os.ReadFile(filepath.Join(c.dir, "servers.log")) // The tutorial has none.
		t.Fatalf("%v:\n%s\n%s", err, c.log("recipes"), servers)
	}
	outputs := strings.Split(c.log("recipes"), separator)
	for i, r := range recipes {
		if !strings.Contains(outputs[i], r.want) {
			t.Errorf("%s, block with %q: want %q in:\n%s", r.page, r.marker, r.want, outputs[i])
		}
		sample, output := r.step(t, pages).Sample, strings.Split(outputs[i], edge)[1]
		if r.ignore != nil {
			sample, output = r.ignore.ReplaceAllString(sample, ""), r.ignore.ReplaceAllString(output, "")
		}
		if err := manual.Match(sample, output); err != nil {
			t.Errorf("%s: %v", r.page, err)
		}
	}
}

// TestManualOptions compares the manual's commands with their help texts. Package admin checks
// mqadmin's, and package lint those of make and the test runners.
func TestManualOptions(t *testing.T) {
	c, helpTexts := install(t), map[string]string{}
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

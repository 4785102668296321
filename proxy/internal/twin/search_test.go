package twin

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
)

var (
	sitesFile  = flag.String("sites", "", "the JSON file with the two sites, Apache's first")
	firstSeed  = flag.Int("seed", 1, "the seed of the first program")
	runs       = flag.Int("runs", 200, "the number of programs")
	together   = flag.Int("together", 64, "the number of programs that run at once")
	maxReports = flag.Int("reports", 3, "the number of differing programs after which no further one starts")
	onlyKinds  = flag.String("kinds", strings.Join(kinds, ","), "the kinds of consumer")
	apacheRuns = flag.Int("apache-runs", 3, "how often Apache may run a program to give the transcript of Castor")
	shrinks    = flag.Bool("shrink", true, "shrink the program with the earliest difference")
)

const (
	apacheName       = "Apache"
	progressInterval = 250
)

// site is the cluster of one product.
type site struct {
	Name, NameServer, Broker, Proxy string
	Authority                       string // The file of the certificate authority, if there is TLS.
	Admin, User                     auth.Credentials

	tls                   *tls.Config
	operator, application *remoting.Client
	proxy                 *grpc.ClientConn
}

func (at *site) connect(t *testing.T) {
	transport := insecure.NewCredentials()
	if at.Authority != "" {
		at.tls = &tls.Config{RootCAs: x509.NewCertPool(), ClientSessionCache: tls.NewLRUClientSessionCache(0)}
		at.tls.RootCAs.AppendCertsFromPEM(check.Must(os.ReadFile(at.Authority)))
		transport = credentials.NewTLS(at.tls)
	}
	at.operator, at.application = at.dial(at.Admin, nil), at.dial(at.User, nil)
	at.proxy = check.Must(grpc.NewClient(at.Proxy, grpc.WithTransportCredentials(transport), grpc.WithNoProxy()))
	t.Cleanup(func() {
		at.operator.Close()
		at.application.Close()
		check.NoError(t, at.proxy.Close())
	})
}

func (at *site) dial(user auth.Credentials, h remoting.Handler) *remoting.Client {
	c := remoting.NewClient(h, at.tls)
	c.SignWith(user.Sign)
	return c
}

// comparison runs programs on both sides.
type comparison struct {
	apache, castor func(program) transcript
	// These count the runs of each side beyond the first of a program.
	repeats, castorRepeats atomic.Int64
}

// difference returns the transcript up to the first line in which the sides differ, or "".
func (c *comparison) difference(p program) string {
	var got transcript
	var castorRun sync.WaitGroup
	castorRun.Go(func() { got = c.castor(p) })
	want := c.apache(p).lines
	castorRun.Wait()
	isListedRace := mayBeJudgedAgain
	if p.pulls() {
		isListedRace = mayBeSentBackAgain
	}
	if isListedRace(got.lines, want) || got.lacksOnlyAPop(want) {
		c.castorRepeats.Add(1)
		got = c.castor(p)
	}
	for run := 1; run < *apacheRuns && !slices.Equal(got.lines, want); run++ {
		c.repeats.Add(1)
		if again := c.apache(p).lines; equalLines(got.lines, again) >= equalLines(got.lines, want) {
			want = again
		}
	}
	if slices.Equal(got.lines, want) {
		return ""
	}
	return describeDifference(p, got, want)
}

func describeDifference(p program, got transcript, want []string) string {
	n := equalLines(got.lines, want)
	return fmt.Sprintf("%s %q, batch %d; Castor began the last step at %s\n%s\nApache: %s\nCastor: %s",
		p.kind, p.filter, p.batch, got.began[n].Format("15:04:05.000"),
		strings.Join(got.lines[:n], "\n"), want[n], got.lines[n])
}

func equalLines(a, b []string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func TestApplicationsSeeTheSameOnBothSides(t *testing.T) {
	if *sitesFile == "" {
		t.Skip("tests/clients/twin/run.py runs this")
	}
	var sites [2]*site
	check.NoError(t, json.Unmarshal(check.Must(os.ReadFile(*sitesFile)), &sites))
	runner := func(at *site) func(program) transcript {
		at.connect(t)
		return func(p program) transcript {
			first := at.run(t.Context(), p)
			if last := first.lines[len(first.lines)-1]; strings.HasSuffix(last, void) {
				t.Log(last)
				return at.run(t.Context(), p)
			}
			return first
		}
	}
	c := &comparison{apache: runner(sites[0]), castor: runner(sites[1])}
	selected := strings.Split(*onlyKinds, ",")
	isUnknown := func(kind string) bool { return !slices.Contains(kinds, kind) }
	if min(*runs, *firstSeed, *together, *maxReports) < 1 || slices.ContainsFunc(selected, isUnknown) {
		t.Fatalf("all numbers must be positive, and -kinds among %v", kinds)
	}
	drawn := programs(selected)

	var workers sync.WaitGroup
	var mu sync.Mutex
	var started, ended, steps int
	tally := map[string]int{}
	found := map[int]string{} // By seed.
	for range *together {
		workers.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for started < *runs && len(found) < *maxReports {
				seed := *firstSeed + started
				p := drawn.Example(seed)
				started, steps = started+1, steps+len(p.steps)
				mu.Unlock()
				text := c.difference(p)
				mu.Lock()
				p.count(tally)
				ended++
				if ended%progressInterval == 0 {
					t.Logf("%d programs have ended; their kinds and the verbs of their steps: %v", ended, tally)
				}
				if text != "" {
					found[seed] = text
					t.Errorf("\nFAIL -seed %d -runs 1 -kinds %s: %s", seed, *onlyKinds, text)
				}
			}
		})
	}
	workers.Wait()
	t.Logf("%d of %d programs differ; they have %d steps; Apache's side was repeated %d times, and Castor's %d",
		len(found), started, steps, c.repeats.Load(), c.castorRepeats.Load())
	t.Logf("The kinds of the programs and the verbs of their steps: %v", tally)
	shortest := 0
	for seed, text := range found {
		if shortest == 0 || len(text) < len(found[shortest]) {
			shortest = seed
		}
	}
	if shortest != 0 && *shrinks {
		t.Logf("\nThe program of seed %d, shrunk: %s", shortest,
			shrink(drawn.Example(shortest), found[shortest], c.difference))
	}
}

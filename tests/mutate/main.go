// Mutate measures how many changed operators and removed statements the tests notice, in a random
// sample. Gremlins lists the operators. Run it in the module's root, as make mutate does.
package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	floorPercent = 85
	outDir       = "out/mutate"
)

// defaultPackages hold the refusals and the guards of the guarantees.
var defaultPackages = strings.Fields(`./broker/internal/metadata/access/... ./broker/internal/produce/...
	./broker/internal/consume/pop/... ./broker/internal/kinds/txn/... ./broker/internal/kinds/timer/... ./broker/internal/consume/session/...
	./internal/auth ./internal/storage/cold ./internal/storage/cold/blockcache ./controller
	./broker/replica ./broker/member ./proxy/...`)

// spent is the processor time of all child processes, in nanoseconds.
var spent atomic.Int64

var (
	count     = flag.Int("mutants", 150, "the size of the sample")
	seed      = flag.Uint64("seed", 0, "the seed of the sample; 0 derives it from the tree")
	survivors = flag.String("survivors", "", "test only the survivors in this file of results, with no budget")
	jobs      = flag.Int("jobs", 4, "how many mutants are tested at a time")
	budget    = flag.Duration("budget", 5*time.Second, "the processor time for a mutant's tests in each other package")
)

func main() {
	flag.Parse()
	log.SetFlags(log.Ltime)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, flag.Args())
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, patterns []string) error {
	if *jobs < 1 || *count < 1 || *budget <= 0 {
		return fmt.Errorf("-jobs, -mutants and -budget must be positive")
	}
	if len(patterns) == 0 {
		patterns = defaultPackages
	}
	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch) //nolint:errcheck // It is a temporary folder.
	r := &runner{scratch: scratch, jobs: *jobs, budget: *budget, builds: make(chan struct{}, runtime.NumCPU())}
	files, err := r.load(ctx, patterns)
	if err != nil {
		return err
	}
	tree, err := treeDigest(ctx)
	if err != nil {
		return err
	}
	var mutants []mutant
	var name string
	if *survivors != "" {
		mutants, err = survivorsOf(*survivors, r.targets)
		*count, r.budget, name = len(mutants), math.MaxInt64, "survivors"
	} else {
		if *seed == 0 {
			*seed = uint64(binary.BigEndian.Uint32(tree[:]))
		}
		mutants, err = listMutants(ctx, files)
		rand.New(rand.NewPCG(*seed, 0)).Shuffle(len(mutants), func(i, j int) {
			mutants[i], mutants[j] = mutants[j], mutants[i]
		})
		name = fmt.Sprint("seed-", *seed)
	}
	if err != nil {
		return err
	}
	name = filepath.Join(outDir, fmt.Sprintf("%x-%s.jsonl", tree[:4], name))
	log.Printf("testing %d of %d mutants; the results go to %s", min(*count, len(mutants)), len(mutants), name)
	results, err := r.resume(ctx, name, mutants)
	log.Printf("used %v of processor time", time.Duration(spent.Load()).Round(time.Second))
	if err != nil {
		return err
	}
	return report(os.Stdout, results)
}

// load finds the module's suites, and returns the source files of the packages that match.
func (r *runner) load(ctx context.Context, patterns []string) (files []string, err error) {
	module, err := output(ctx, "go", "list", "-m")
	if err != nil {
		return nil, err
	}
	r.module = strings.TrimSpace(module)
	tested, err := output(ctx, "go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}",
		"./...")
	if err != nil {
		return nil, err
	}
	r.suites = map[string]func() (*suite, error){}
	for _, pkg := range strings.Fields(strings.ReplaceAll(tested, r.module+"/", "")) {
		r.suites[pkg] = sync.OnceValues(func() (*suite, error) { return r.measure(ctx, pkg) })
	}
	format := "{{range .GoFiles}}{{$.ImportPath}}/{{.}} {{end}}"
	list, err := output(ctx, "go", append([]string{"list", "-f", format}, patterns...)...)
	files = strings.Fields(strings.ReplaceAll(list, r.module+"/", ""))
	// A package named like proxytest is a fixture, and no part of the product.
	files = slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(filepath.Dir(file), "test") })
	for _, file := range files {
		r.targets = append(r.targets, filepath.Dir(file))
	}
	r.targets = slices.Compact(r.targets)
	return files, err
}

// resume tests the sample. It appends each result to a file, and reuses those that the file has.
func (r *runner) resume(ctx context.Context, name string, mutants []mutant) ([]result, error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // Each write is checked.
	known, err := readResults(name)
	if err != nil {
		return nil, err
	}
	return sample(ctx, mutants, *count, r.jobs, func(ctx context.Context, m mutant) (result, error) {
		if res, ok := known[m]; ok {
			return res, nil
		}
		res, err := r.try(ctx, m)
		if err != nil {
			return res, err
		}
		log.Printf("%s:%d: %s %s", m.File, m.Line, res.Verdict, res.Test)
		return res, json.NewEncoder(file).Encode(res)
	})
}

// treeDigest identifies the content of the working tree, so that no result outlives a change to it.
func treeDigest(ctx context.Context) ([sha256.Size]byte, error) {
	state, err := output(ctx, "sh", "-c", "git rev-parse HEAD^{tree} && git diff HEAD && "+
		"git ls-files --others --exclude-standard | git hash-object --stdin-paths")
	return sha256.Sum256([]byte(state)), err
}

// survivorsOf returns the survivors of an earlier run that are in the target packages.
func survivorsOf(name string, targets []string) ([]mutant, error) {
	results, err := readResults(name)
	if err != nil {
		return nil, err
	}
	var mutants []mutant
	for m, r := range results {
		if !r.survivor() || !slices.Contains(targets, m.pkg()) {
			continue
		}
		if src, err := readSource(m.File); err != nil {
			log.Printf("left out: %v: %v", m, err)
		} else if moved, ok := src.find(m); !ok {
			log.Printf("left out because its line has changed: %v", m)
		} else {
			mutants = append(mutants, moved)
		}
	}
	slices.SortFunc(mutants, compareMutants)
	return mutants, nil
}

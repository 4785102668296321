// Planted checks that the tests catch the faults of faults.txt. Run it in the module's root, as make
// bugs does.
//
// It never changes the tree. One overlay holds all faults, each behind a switch, so the tests of a
// package are built once. The binaries stay in out/planted, and PLANTED_FAULT=NAME turns a fault on.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"
)

var (
	names = flag.String("faults", "", "the names of the faults, separated by commas; all by default")
	seeds = flag.Uint64("seeds", 0, "try this many seeds of the cluster simulation instead of each fault's tests")
	first = flag.Uint64("seed", 1, "the first of those seeds")
	sim   = flag.String("run", "TestSeeds", "the test of the cluster simulation, such as TestScenarios/NAME")
)

func main() {
	flag.Parse()
	log.SetFlags(0)
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	if flag.NArg() > 0 {
		return errors.New("name the faults with -faults")
	}
	faults, err := parseFaults(table)
	if err != nil {
		return err
	}
	chosen, err := choose(faults, *names)
	if err != nil {
		return err
	}
	files, err := plant(os.DirFS("."), faults)
	if err != nil {
		return err
	}
	dir, err := filepath.Abs("out/planted")
	if err != nil {
		return err
	}
	overlay, err := writeOverlay(dir, files)
	if err != nil {
		return err
	}
	b := &binaries{dir: dir, overlay: overlay, built: map[string]bool{}}
	j := &judge{run: b.run, passes: map[test]bool{}}
	var missed []error
	for _, f := range chosen {
		began, catchers := time.Now(), f.tests
		if *seeds > 0 {
			catchers, err = j.search(f, *sim, *first, *seeds)
		} else {
			err = j.check(f)
		}
		if errors.Is(err, errBuild) {
			return err
		}
		verdict := fmt.Sprint("caught by ", catchers)
		if err != nil {
			verdict = fmt.Sprint("NOT CAUGHT: ", err)
			missed = append(missed, fmt.Errorf("FAIL %s: %w", f.name, err))
		}
		fmt.Printf("%-26s %5.1f s  %s\n", f.name, time.Since(began).Seconds(), verdict)
	}
	if len(missed) > 0 {
		return fmt.Errorf("%w\n%d of %d faults are not caught; the tests' output is in %s",
			errors.Join(missed...), len(missed), len(chosen), dir)
	}
	fmt.Printf("All %d faults are caught.\n", len(chosen))
	return nil
}

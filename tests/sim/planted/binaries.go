package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

var errBuild = errors.New("the overlay does not compile")

// binaries builds the tests of each package once, and runs them.
type binaries struct {
	dir, overlay string
	built        map[string]bool
}

// simulation is the package whose tests need a further overlay, which its script run adds.
const simulation = "tests/sim/clustersim"

func (b *binaries) buildCommand(pkg, binary string) *exec.Cmd {
	if pkg == simulation {
		build := exec.Command(simulation+"/run", "-c", "-o", binary)
		build.Env = append(build.Environ(), "BASE_OVERLAY="+b.overlay)
		return build
	}
	return exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-tags=invariants",
		"-overlay", b.overlay, "-o", binary, "./"+pkg)
}

// run runs a test with the named fault, or with none. A fault's last output stays in NAME.log.
func (b *binaries) run(t test, fault string) (outcome, error) {
	binary := flatPath(b.dir, t.pkg+".test")
	if !b.built[t.pkg] {
		build := b.buildCommand(t.pkg, binary)
		if output, err := build.CombinedOutput(); err != nil {
			return outcome{}, fmt.Errorf("%w: %w\n%s", errBuild, err, output)
		}
		b.built[t.pkg] = true
	}
	tmp, err := os.MkdirTemp("", "planted")
	if err != nil {
		return outcome{}, err
	}
	defer os.RemoveAll(tmp) //nolint:errcheck // It holds what a test that panicked left behind.
	cmd := exec.Command(binary, "-test.v", "-test.short", "-test.failfast", "-test.timeout=2m",
		"-test.run=^"+strings.ReplaceAll(t.name, "/", "$/^")+"$")
	cmd.Dir = t.pkg
	cmd.Env = append(cmd.Environ(), "TMPDIR="+tmp, "TRACES="+tmp, "SEED=", "SEEDS=", switchVariable+"="+fault)
	cmd.Env = append(cmd.Env, strings.Fields(t.env)...)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil || !cmd.ProcessState.Exited() {
		return outcome{}, fmt.Errorf("%v: %w", t, err)
	}
	result := outcome{failed: err != nil, output: string(output)}
	if fault == "" {
		return result, nil
	}
	return result, os.WriteFile(flatPath(b.dir, fault+".log"), output, 0o644)
}

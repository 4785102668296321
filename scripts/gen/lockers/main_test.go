package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"testing"
	"testing/fstest"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestUpToDate(t *testing.T) {
	tree := os.DirFS("../../..")
	if !bytes.Equal(check.Must(fs.ReadFile(tree, outName)), check.Must(generate(tree))) {
		t.Fatalf("%s is old: go run ./scripts/gen/lockers", outName)
	}
}

func TestWhichFunctionsTakeALock(t *testing.T) {
	tree := fstest.MapFS{"remoting/a.go": {Data: []byte(`package remoting
		func (t *table) put()     { t.mu.Lock(); defer t.mu.Unlock() }
		func (t *table) acquire() { t.mu.RLock() }
		func (t *table) read()    { t.acquire(); t.mu.RUnlock() }
		func (t *table) start()   { go func() { t.mu.Lock(); t.mu.Unlock() }() }
		func (t *table) serve()   { t.put(); t.queues.Lock(request) }
		func (c *Conn) write()    { c.mu.Lock(); c.mu.Unlock() }`)}}
	var names []string
	for _, f := range lockersAmong(check.Must(functionsOf(tree, "remoting/a.go"))) {
		names = append(names, f.name)
	}
	check.Equal(t, "functions", fmt.Sprint(names), "[put acquire read start.func]")
}

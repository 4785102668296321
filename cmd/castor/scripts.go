package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/castor-mq/castor/app/cli"
)

// entryScript is a script rather than a link because guides run "sh mqbroker". It ends in exec, so
// the server keeps the process id that its caller saw.
const entryScript = `#!/bin/sh
# Written by "castor scripts". Runs the castor binary that is in the same folder.
self=$0
[ -e "$self" ] || self=$(command -v "$self")
case $self in /*) ;; *) self=./$self ;; esac
while [ -h "$self" ]; do
	target=$(readlink "$self") || exit
	case $target in /*) self=$target ;; *) self=${self%%/*}/$target ;; esac
done
exec "${self%%/*}/castor" %s "$@"
`

// runScripts writes a script for every command that has a RocketMQ name.
func runScripts(_ context.Context, args []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	fs := flag.NewFlagSet("castor scripts", flag.ContinueOnError)
	dir := fs.String("dir", filepath.Dir(self), "the folder of the castor binary")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	for _, c := range program().Sub {
		if c.Alias == "" {
			continue
		}
		// The rename replaces a link to the binary. Writing through it would destroy the binary.
		path := filepath.Join(*dir, c.Alias)
		if err := os.WriteFile(path+".tmp", fmt.Appendf(nil, entryScript, c.Alias), 0o755); err != nil {
			return err
		}
		if err := os.Rename(path+".tmp", path); err != nil {
			return err
		}
	}
	return nil
}

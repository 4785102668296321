package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/format"
	build "github.com/castor-mq/castor/internal/version"
)

// version is set by make and by the Dockerfile, with -ldflags "-X main.version=1.2.3".
var version string

// Other builds have the module version, which the go command derives from the commit if it can.
func init() {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "(devel)" {
		module = strings.TrimPrefix(info.Main.Version, "v")
	}
	build.Castor = cmp.Or(version, module, "devel")
}

func runVersion(_ context.Context, args []string) error {
	fs := flag.NewFlagSet("castor version", flag.ContinueOnError)
	asJSON := cli.JSONFlag(fs)
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	if *asJSON {
		return cli.PrintJSON(os.Stdout, cli.Object{
			"version": build.Castor, "formatLevel": format.Current,
			"go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
		})
	}
	_, err := fmt.Println(build.Line())
	return err
}

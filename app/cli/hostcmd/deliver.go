package hostcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/base/printable"
)

// This file has both ends of the way on which castor rotate brings files to a host. It is ssh, and no request of the
// cluster, because the secret that protects those may be the one that has leaked.

const (
	takeCommand = "take-files"
	// sshTime is what ssh may take besides the wait on the host.
	sshTime = time.Minute
)

// deliver gives a host some files, and waits until it uses them.
func (r *rotator) deliver(ctx context.Context, name string, all files, wait time.Duration) error {
	d := host.Delivery{Host: name, Files: maps.Clone(all), Wait: wait}
	delete(d.Files, authorityKeyFile) // It never leaves the folder.
	for _, known := range []files{r.shared, r.state.Old, r.state.New} {
		d.Known = append(d.Known, host.Digests(known[secretFile])...)
		d.Known = append(d.Known, host.Digests(known[authKeyFile])...)
	}
	input, _ := json.Marshal(d) // Texts, numbers and bytes always encode.
	ctx, cancel := context.WithTimeout(ctx, wait+sshTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, "ssh", name, "sudo", "castor", takeCommand)
	cmd.Stdin = bytes.NewReader(input)
	cmd.WaitDelay = time.Second
	output, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	said := strings.TrimPrefix(strings.TrimSpace(string(output)), "castor "+takeCommand+": ")
	if said == "" {
		return fmt.Errorf("ssh %s: %w", name, err)
	}
	return fmt.Errorf("on %s: %s", name, printable.Sprintf("%s", strings.ReplaceAll(said, "\n", "; ")))
}

// TakeCommand returns the command that castor rotate runs on each host. It reads a host.Delivery from its input.
func TakeCommand(env cli.Env) cli.Command {
	return cli.Command{Name: takeCommand, Run: func(ctx context.Context, args []string) error {
		flags := flag.NewFlagSet("castor "+takeCommand, flag.ContinueOnError)
		path := flags.String("c", "/etc/castor/"+settingsFile, "the host's `file`")
		if err := cli.Parse(flags, args); err != nil {
			return err
		}
		var d host.Delivery
		if json.NewDecoder(env.Stdin).Decode(&d) != nil { // The error could quote a secret.
			return errors.New("the input is not that of castor rotate")
		}
		file, err := host.ReadFile(*path, cli.PackageDataDir)
		if err != nil {
			return err
		}
		return file.Take(ctx, d)
	}}
}

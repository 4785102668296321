package main

import (
	"context"
	"os"

	"github.com/castor-mq/castor/app/cli/backupcmd"
	"github.com/castor-mq/castor/app/mirror"
)

func runBackup(ctx context.Context, args []string) error {
	return backupcmd.Backup(ctx, args, os.Stdout, os.Stderr)
}

func runRestore(ctx context.Context, args []string) error {
	return backupcmd.Restore(ctx, args, os.Stdin, os.Stdout, os.Stderr)
}

func runCold(ctx context.Context, args []string) error {
	return backupcmd.Cold(ctx, args, os.Stdout, os.Stderr)
}

func runMirror(ctx context.Context, args []string) error {
	return mirror.Main(ctx, args, os.LookupEnv, os.Stdout, os.Stderr)
}

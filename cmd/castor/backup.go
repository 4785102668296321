package main

import (
	"context"
	"os"

	"github.com/castor-mq/castor/internal/tools/backupcmd"
)

func runBackup(ctx context.Context, args []string) error {
	return done(backupcmd.Backup(ctx, args, os.Stdout, os.Stderr))
}

func runRestore(ctx context.Context, args []string) error {
	return done(backupcmd.Restore(ctx, args, os.Stdin, os.Stderr))
}

func runCold(ctx context.Context, args []string) error {
	return done(backupcmd.Cold(ctx, args, os.Stdout, os.Stderr))
}

//go:build !linux

package chaos

import (
	"errors"
	"os"
	"syscall"
)

// Main refuses to run on these systems, so the functions below only let the package compile.

func namespaceAttributes() *syscall.SysProcAttr { return nil }

func networkAttributes() *syscall.SysProcAttr { return nil }

func openTunnel(string, bool) (*os.File, error) { return nil, errors.ErrUnsupported }

func mountTmpfs(string, int) error { return errors.ErrUnsupported }

func lowerLimit(int, int, uint64) (repairFunc, error) { return noRepair, errors.ErrUnsupported }

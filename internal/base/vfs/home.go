package vfs

import (
	"os"
	"path/filepath"
)

// Home returns the installation directory: the configured one or, as in Apache RocketMQ's scripts,
// the parent of the executable's directory. Every file under conf is found through it.
func Home(configured string) string {
	if executable, err := os.Executable(); configured == "" && err == nil {
		return filepath.Dir(filepath.Dir(executable))
	}
	return configured
}

// Package supervisor runs the broker as a child of mqbroker. systemd and container runtimes kill
// all processes of a service when its main process ends, so that process must outlive the broker
// for the port keeper to work. Process 1 also cannot be killed by its watchdog.
//
// The supervisor restarts a failed broker only while a port keeper holds its ports, which means
// that it had clients. Otherwise it exits, and leaves the restart to the service manager.
package supervisor

import (
	"os"
	"strconv"
	"strings"
)

// parentVariable holds the supervisor's process id in the environment of its child.
const parentVariable = "CASTOR_SUPERVISOR_PID"

// IsChild reports whether a supervisor started this process.
func IsChild() bool { return os.Getenv(parentVariable) != "" }

// Wanted reports whether this process should supervise, given the value of supervisorMode.
func Wanted(mode string) bool {
	if !supported || IsChild() || mode == "OFF" {
		return false
	}
	initName, _ := os.ReadFile("/proc/1/comm")
	return mode == "ON" || isMainProcess(os.Getpid(), os.Getppid(), strings.TrimSpace(string(initName)), os.Getenv)
}

// isMainProcess reports whether a service or container ends with the given process.
func isMainProcess(pid, parent int, initName string, getenv func(string) string) bool {
	execPID := getenv("SYSTEMD_EXEC_PID")
	if pid == 1 || execPID == strconv.Itoa(pid) {
		return true
	}
	switch initName {
	case "docker-init", "podman-init", "tini", "dumb-init", "catatonit":
		return parent == 1
	}
	// Before version 248 systemd sets only INVOCATION_ID, which every descendant of a service
	// inherits.
	return parent == 1 && execPID == "" && getenv("INVOCATION_ID") != ""
}

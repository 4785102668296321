package child

import "syscall"

// Attributes make a child lead a process group of its own and die with this process.
func Attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

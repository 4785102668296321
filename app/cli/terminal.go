package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/cluster"
)

// Env is the environment of a command.
type Env struct {
	Getenv         func(string) string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Net            netw.Network // Nil is the machine's.
	// LocalNameServer is tried if no name server is given. It may be empty.
	LocalNameServer string
	// Attended says that a person answers questions on Stdin, although that is no terminal.
	Attended bool
}

// OS returns the environment of this process.
func OS() Env {
	const ofCastorDev = "127.0.0.1:9876"
	return Env{Getenv: os.Getenv, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, LocalNameServer: ofCastorDev}
}

// Remarkf writes a line to standard error, with words in place of response codes. Only the format can end a line.
func (e Env) Remarkf(format string, args ...any) {
	_, _ = fmt.Fprintln(e.Stderr, cluster.WithoutCodes(printable.Sprintf(format, args...)))
}

// control calls f with the descriptor of a stream, if it is a file. Unlike Fd, it leaves its mode.
func control(stream any, f func(fd int) bool) (result bool) {
	if file, ok := stream.(*os.File); ok {
		if raw, err := file.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { result = f(int(fd)) })
		}
	}
	return result
}

// IsTerminal reports whether a stream is a terminal. Other devices, such as /dev/null, are not.
func IsTerminal(stream any) bool {
	return control(stream, func(fd int) bool {
		_, err := unix.IoctlGetWinsize(fd, unix.TIOCGWINSZ)
		return err == nil
	})
}

// ReaderLeft reports whether w is a pipe whose other end has been closed.
func ReaderLeft(w io.Writer) bool {
	return control(w, func(fd int) bool {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
		_, err := unix.Poll(fds, 0)
		return err == nil && fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
	})
}

// Print writes finished text to standard output, by the rules of printable.Text.
func (e Env) Print(text string) error {
	_, err := io.WriteString(e.Stdout, printable.Text(text))
	return err
}

// ErrDeclined is the result of a question that was not answered with yes.
var ErrDeclined = errors.New("nothing was changed, because the command was not confirmed")

// typedAtShell reports whether an interactive shell has started this process on the terminal fd.
// Such a shell makes a command the leader of the foreground process group, whereas the commands of
// a script share the script's group. The leader of a session has no shell above it, as under ssh -t
// or docker run -t. sudo may give its child a terminal and a group of its own, also in a script.
func typedAtShell(fd int) bool {
	foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	session, _ := unix.Getsid(0)
	parent, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", os.Getppid())) // Only Linux has the file.
	return err == nil && foreground == os.Getpid() && session != os.Getpid() && string(parent) != "sudo\n"
}

// IsAttended reports whether a person has typed the command, and so can be asked.
func (e Env) IsAttended() bool {
	isTyped := control(e.Stdin, typedAtShell) && IsTerminal(e.Stdout) && IsTerminal(e.Stderr)
	return e.Attended || isTyped
}

// Converse runs a command that may ask, by the rule of change.Dialog. Each run gets its
// environment.
func (e Env) Converse(command func(Env, *change.Dialog) error) error {
	return change.Converse(func(d *change.Dialog) error {
		run := e
		run.Attended = e.IsAttended()
		run.Stdout = d.Output(e.Stdout)
		run.Stderr = d.Output(e.Stderr)
		return command(run, d)
	})
}

// Agree is Confirm within Converse. loss also states the terms of its question.
func (e Env) Agree(ctx context.Context, d *change.Dialog, loss func(*change.Terms) string) error {
	if !e.IsAttended() {
		return nil
	}
	var terms change.Terms
	text := loss(&terms)
	return d.Confirm(text, terms, func(question string) error {
		return e.Confirm(ctx, func() string { return question })
	})
}

// Confirm tells what a command is about to destroy and asks whether to go on, if a person has typed
// it. Otherwise it returns nil without calling loss. An empty loss needs no question.
func (e Env) Confirm(ctx context.Context, loss func() string) error {
	if !e.IsAttended() {
		return nil
	}
	text := loss()
	if text == "" {
		return nil
	}
	if yes, _ := Ask(ctx, e.Stdin, e.Stderr, text+"\nGo on?"); !yes {
		return ErrDeclined
	}
	return nil
}

// Ask asks a question that is answered with yes or no. It reads no more than one line.
func Ask(ctx context.Context, in io.Reader, out io.Writer, question string) (bool, error) {
	_, _ = fmt.Fprintf(out, "%s [y/n] ", printable.Text(question))
	read := make(chan string, 1)
	go func() { // An interrupt does not end a read from a terminal.
		const maxAnswerBytes = 256
		var line []byte
		for b := make([]byte, 1); len(line) < maxAnswerBytes; line = append(line, b[0]) {
			if _, err := io.ReadFull(in, b); err != nil || b[0] == '\n' {
				break
			}
		}
		read <- strings.ToLower(strings.TrimSpace(string(line)))
	}()
	select {
	case <-ctx.Done():
		return false, context.Canceled
	case answer := <-read:
		if yes := answer == "y" || answer == "yes"; yes || answer == "n" || answer == "no" {
			return yes, nil
		}
		return false, errors.New("answer y or n, or give -yes")
	}
}

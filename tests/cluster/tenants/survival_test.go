package tenants

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/testkit/check"
)

const containedPanic = "a request has panicked"

var (
	// failureLine matches the first line about a panic or the end of a process. A server logs each panic that it
	// counts.
	failureLine = regexp.MustCompile(`(?m)^(panic: |fatal error: ).*|^[^{\n]*(` + panics.Message +
		`|handler panicked|has exited unexpectedly).*`)
	// badFrameLine matches the line of a server that has closed a connection for a frame, if the peer is a server.
	badFrameLine = regexp.MustCompile(`(?m)^.*the peer does not speak the protocol.*"127\.0\.0\.[1-7]:.*`)
	// productFunction matches a line of a stack.
	productFunction = regexp.MustCompile(`[\nn]github.com/castor-mq/castor/([\w/]+\.(?:\(\*\w+\)\.)?\w+)`)
	varyingText     = regexp.MustCompile(`0x[0-9a-f]+|\d+`)
)

// newLog returns the whole lines that a process has logged since the last call.
func (c *cluster) newLog(name string) string {
	file := check.Must(os.Open(c.logFile(name)))
	defer file.Close()
	check.Must(file.Seek(c.logRead[name], io.SeekStart))
	text := string(check.Must(io.ReadAll(file)))
	text = text[:strings.LastIndexByte(text, '\n')+1]
	c.logRead[name] += int64(len(text))
	return text
}

func (c *cluster) endsOfLogs() (text string) {
	const shown = 1000
	for name := range c.processes {
		log := check.Must(os.ReadFile(c.logFile(name)))
		text += fmt.Sprintf("%s:\n%s\n", name, log[max(0, len(log)-shown):])
	}
	return text
}

// readFailures returns the findings in what the processes have logged since the last call.
func (c *cluster) readFailures() (found []*finding) {
	const shown, mostPerLog = 2500, 10
	for name, p := range c.processes {
		log := c.newLog(name)
		for _, at := range failureLine.FindAllStringIndex(log, mostPerLog) {
			// A host reports the end of a part after its panic.
			if slices.ContainsFunc(found, hasEndedProcess) && strings.Contains(log[at[0]:at[1]], "has exited") {
				continue
			}
			detail := log[at[0]:min(len(log), at[0]+shown)]
			found = append(found, &finding{judge: survival, what: causeOf(detail), detail: name + ": " + detail})
		}
		if err := p.CheckAlive(); err != nil {
			found = append(found, &finding{judge: survival, what: name + " has ended", detail: err.Error()})
		}
		if line := badFrameLine.FindString(log); line != "" {
			_, cause, _ := strings.Cut(line, `"error"`)
			what := "a connection between servers was closed for a frame" + varyingText.ReplaceAllString(cause, "N")
			found = append(found, &finding{judge: integrity, what: what, detail: name + ": " + line})
		}
	}
	return found
}

// causeOf returns the first line of a failure without its numbers, and the first functions of its stack.
func causeOf(failure string) string {
	line, _, _ := strings.Cut(failure, "\n")
	if strings.Contains(line, "panicked") {
		line = containedPanic
	}
	cause := fmt.Sprintf("%.100s", varyingText.ReplaceAllString(line, "N"))
	for _, match := range productFunction.FindAllStringSubmatch(failure, 4) {
		cause += ", in " + match[1]
	}
	return cause
}

func hasEndedProcess(f *finding) bool {
	return f.judge == survival && !strings.HasPrefix(f.what, containedPanic)
}

// judgeLogs looks for panics, ended processes and closed connections between servers.
func (r *run) judgeLogs() {
	for _, f := range r.cluster.readFailures() {
		needsRecovery := hasEndedProcess(f)
		r.isBroken = r.isBroken || needsRecovery
		f.recurs = func(q *request) bool {
			if needsRecovery && !r.cluster.recovers() {
				return false
			}
			r.cluster.readFailures()
			r.first.send(q, q.usualWait())
			time.Sleep(50 * time.Millisecond) // The server writes its log after it has closed the connection.
			again := r.cluster.readFailures()
			needsRecovery = slices.ContainsFunc(again, hasEndedProcess)
			r.isBroken = r.isBroken || needsRecovery
			return slices.ContainsFunc(again, func(g *finding) bool { return g.judge == f.judge })
		}
		r.findings.add(f)
	}
}

// recovers waits until the hosts have started their parts again. Nothing starts the other brokers.
func (c *cluster) recovers() bool {
	for _, p := range c.processes {
		if p.CheckAlive() != nil || !p.Running() {
			return false
		}
	}
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if c.checkReplicas() == nil {
			return true
		}
	}
	return false
}

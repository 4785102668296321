package clustercmd

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

// savedFile is a file of castor site rejoin, and what has become of its lines.
type savedFile struct {
	adminext.SavedFile
	addr string // The broker that has it. It is empty for a file on this machine.

	lines  *bufio.Scanner
	number int    // That of the last line that was read.
	head   *draft // The next message, or nil at the end.
	// faults has the causes for which lines could not be read. waits is set if a message was not dealt with.
	faults []string
	waits  bool
}

func (f *savedFile) String() string {
	if f.addr == "" {
		return f.Path
	}
	return f.Path + " on " + f.addr
}

func (f *savedFile) waitsAtBroker() bool {
	isUnfinished := f.waits || len(f.faults) > 0
	return isUnfinished && f.addr != ""
}

func (f *savedFile) open(in io.Reader) {
	f.lines = bufio.NewScanner(textfile.NewReader(in))
	f.lines.Buffer(nil, maxLineBytes)
	f.advance()
}

// advance reads up to the next line that describes a stored message.
func (f *savedFile) advance() {
	f.head = nil
	for f.head == nil && f.lines.Scan() && f.lines.Err() == nil {
		f.number++
		if len(bytes.TrimSpace(f.lines.Bytes())) == 0 {
			continue
		}
		var err error
		f.head, err = parseSavedLine(bytes.Clone(f.lines.Bytes()))
		if err != nil {
			f.faults = append(f.faults, fmt.Sprintf("line %d: %v", f.number, err))
		}
	}
	if err := f.lines.Err(); err != nil && f.Trouble == "" {
		f.Trouble = fmt.Sprintf("it cannot be read after line %d: %v", f.number, err)
	}
}

func parseSavedLine(text []byte) (*draft, error) {
	d := &draft{Outgoing: adminclient.Outgoing{Properties: map[string]string{}}, now: time.Now(), zone: time.UTC}
	if err := d.parseLine(text); err != nil {
		return nil, err
	}
	if d.origin.fault != "" {
		return nil, errors.New(d.origin.fault)
	}
	if !d.origin.namesStoredMessage() {
		return nil, errors.New("a saved message has the members topic, broker, queue, id and storedAt")
	}
	d.Properties[message.PropUniqueKey] = d.origin.id
	return d, nil
}

// namesStoredMessage reports whether a line says which message it describes, and where and when that was stored.
func (o origin) namesStoredMessage() bool {
	namesQueue := o.topic != "" && o.broker != "" && o.queue >= 0
	return namesQueue && o.id != "" && o.storedMs > 0
}

func (o origin) place() rocketmq.Place { return rocketmq.Place{StoredMs: o.storedMs, Offset: o.offset} }

// identity is the same for a message in the files of all hosts, whichever release has written them.
func (d *draft) identity() [sha256.Size]byte {
	text := fmt.Appendf(nil, "%#v", d.origin)
	if d.origin.offset == rocketmq.UnknownOffset {
		text = append(text, d.Body...)
	}
	return sha256.Sum256(text)
}

// mergeSaved yields the messages of open files, each with its file. It keeps the order of each file, and otherwise
// follows the store times. The files of replicas are parts of one log, so the first occurrences have its order.
func mergeSaved(files []*savedFile) iter.Seq2[*savedFile, *draft] {
	return func(yield func(*savedFile, *draft) bool) {
		for {
			var next *savedFile
			for _, f := range files {
				if f.head != nil && isBefore(f, next) {
					next = f
				}
			}
			if next == nil || !yield(next, next.head) {
				return
			}
			next.advance()
		}
	}
}

// isBefore compares the next messages of two files. other may be nil.
func isBefore(f, other *savedFile) bool {
	if other == nil {
		return true
	}
	a := f.head.origin
	b := other.head.origin
	return cmp.Or(cmp.Compare(a.storedMs, b.storedMs), cmp.Compare(a.offset, b.offset)) < 0
}

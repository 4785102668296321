package backupcmd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold/objstore"
)

// writeObject writes an object of one block as docs/internals/format/cold.md describes it, with a
// message for each topic.
func writeObject(t *testing.T, dir string, base int64, topics ...string) (path string) {
	key, host := fmt.Sprintf("c/g/%020d-id", base), netip.MustParseAddrPort("127.0.0.1:1")
	var content []byte
	for i, topic := range topics {
		d := message.Draft{Topic: topic, BornHost: host, StoreHost: host, Body: fmt.Appendf(nil, "%s%d", topic, base)}
		if err := d.Prepare(); err != nil {
			t.Fatal(err)
		}
		content = d.Encode(content, int64(i), base+int64(len(content)), 1e12)
	}
	content = append(content, "the summary"...)
	summed := append(append([]byte(key), make([]byte, 8)...), content...)
	sum := crc32.Checksum(summed, crc32.MakeTable(crc32.Castagnoli))
	path = filepath.Join(dir, key)
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err = errors.Join(err, os.WriteFile(path, binary.BigEndian.AppendUint32(content, sum), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestColdReadsWhatItCan(t *testing.T) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.conf")
	writeObject(t, dir, 0, "A", "B")
	writeObject(t, dir, 2000, "B", "A", "B")
	err := errors.Join(os.Truncate(writeObject(t, dir, 1000, "A"), 50),
		os.WriteFile(file, []byte("coldStorePath="+dir), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	run := func(wantErr string, args ...string) string {
		t.Helper()
		var stdout, stderr bytes.Buffer
		err := Cold(t.Context(), args, &stdout, &stderr)
		if (err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(&stderr, err), wantErr) {
			t.Errorf("%v: %v\n%s", args, err, &stderr)
		}
		return stdout.String()
	}
	var bodies []string
	for line := range strings.Lines(run(`1000-id" is damaged`, "read", "-c", file, "-t", "A")) {
		var m coldMessage
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			t.Fatal(err)
		}
		bodies = append(bodies, string(m.Body))
	}
	if got := strings.Join(bodies, " "); got != "A0 A2000" {
		t.Errorf("bodies: %s", got)
	}
	if got := run("", "list", "-dir", dir); strings.Count(got, "\n") != 3 {
		t.Errorf("list: %s", got)
	}
	got := run("", "list", "-check", "-dir", dir, "-k", fmt.Sprintf("c/g/%020d", 2000))
	if !strings.Contains(got, "3 messages from 2001") {
		t.Errorf("check: %s", got)
	}
	got = run(`1000-id" is damaged`, "list", "-check", "-json", "-dir", dir)
	var counts []any
	for line := range strings.Lines(got + run("", "list", "-json", "-dir", dir)) {
		var o map[string]any
		if err := json.Unmarshal([]byte(line), &o); err != nil || o["object"] == nil ||
			(o["firstStoreTimestamp"] == 1e12) != (o["messages"] != nil) {
			t.Errorf("%s: %v", line, err)
		}
		counts = append(counts, o["messages"])
	}
	if got := fmt.Sprint(counts); got != "[2 <nil> 3 <nil> <nil> <nil>]" {
		t.Errorf("messages: %s", got)
	}
	if run("damaged", "read", "-json", "-dir", dir) != run("damaged", "read", "-dir", dir) {
		t.Error("-json changes the output of read")
	}
	run("has no segments", "list", "-dir", dir, "-k", "other/")
	run("usage", "read", "-check", "-dir", dir)
	run("usage", "list")
	run("does not set coldStorePath", "list", "-c", os.DevNull)
}

// deniedObject refuses the reads of the object at offset 0.
type deniedObject struct{ objstore.Store }

func (d deniedObject) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, error) {
	if strings.HasSuffix(key, "00000-id") {
		return nil, syscall.EACCES
	}
	return d.Store.Get(ctx, key, offset, n)
}

func TestColdGoesOnAfterAnUnreadableObject(t *testing.T) {
	dir := t.TempDir()
	writeObject(t, dir, 0, "A")
	writeObject(t, dir, 1000, "B")
	objects, err := openColdStorage("", dir)
	if err != nil {
		t.Fatal(err)
	}
	var stdout, stderr bytes.Buffer
	b := browser{objects: deniedObject{objects}, out: bufio.NewWriter(&stdout)}
	err = b.each(t.Context(), "", &stderr, b.read)
	if !strings.Contains(fmt.Sprint(err), "1 of 2") || !strings.Contains(stderr.String(), "is unreadable") ||
		!strings.Contains(stdout.String(), `"topic":"B"`) {
		t.Errorf("%v\n%s%s", err, &stdout, &stderr)
	}

	reader, closed := io.Pipe()
	_ = reader.Close()
	b.out = bufio.NewWriter(closed)
	if err := b.each(t.Context(), "", io.Discard, b.read); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("with a closed output: %v", err)
	}
}

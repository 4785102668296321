package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/castor-mq/castor/remoting/code"
)

const (
	readTimeout = time.Minute
	endTimeout  = 3 * time.Second
)

// ErrInterrupted means that the broker stopped serving a backup. Another attempt may succeed.
var ErrInterrupted = errors.New("the backup was interrupted")

// Request is the JSON body of BEGIN_BACKUP, READ_BACKUP and END_BACKUP.
type Request struct {
	ID       string `json:"id"`
	Position int64  `json:"position"`
	Saved    bool   `json:"saved"`
	// Offered has the pieces that the client has already, by their first offset. Only BEGIN_BACKUP
	// has any.
	Offered []Piece `json:"offered,omitempty"`
}

// Call sends a request to one broker, and returns the body of a successful reply.
type Call func(ctx context.Context, request code.Request, body []byte) ([]byte, error)

// Destination receives a backup file.
type Destination interface {
	io.Writer
	// Commit is called once the whole file has been written and verified.
	Commit() error
}

// Fetch downloads and verifies a backup.
func Fetch(ctx context.Context, call Call, out Destination, progress Progress) (m Manifest, err error) {
	err = fetch(ctx, call, nil, func(in io.Reader) (err error) {
		m, err = Verify(io.TeeReader(in, out), progress)
		if err != nil {
			return err
		}
		return out.Commit()
	})
	return m, err
}

// Sink receives the parts of a backup. It borrows their bytes.
type Sink interface {
	// Begin comes first. reused has those of the offered pieces that are part of the backup.
	Begin(m Manifest, reused []Piece)
	Snapshot(offset int64, data []byte) error
	// Log receives whole records of one segment.
	Log(offset int64, records []byte) error
	// Commit is called once all parts have been received and verified.
	Commit() error
}

// FetchNew downloads and verifies a backup, but for those of the offered pieces that the broker
// finds in its log. They must be sorted by their first offset.
func FetchNew(ctx context.Context, call Call, offered []Piece, out Sink, progress Progress) error {
	return fetch(ctx, call, offered, func(in io.Reader) error {
		d, err := newDecoder(in, progress, offered...)
		if err != nil {
			return err
		}
		d.manifest.Reused = nil
		out.Begin(d.manifest, d.reused)
		if err := d.readSnapshot(out.Snapshot); err != nil {
			return err
		}
		if err := d.readLog(out.Log); err != nil {
			return err
		}
		return out.Commit()
	})
}

// fetch begins a backup, has save read it, and tells the broker whether that has succeeded.
func fetch(ctx context.Context, call Call, offered []Piece, save func(io.Reader) error) error {
	d := &download{ctx: ctx, call: call, request: Request{Offered: offered}}
	id, err := d.send(ctx, code.BeginBackup, idleTimeout)
	if err != nil {
		return err
	}
	d.request = Request{ID: string(id)}
	err = save(d)
	d.request.Saved = err == nil
	// If this request is lost, the broker releases the backup after idleTimeout.
	_, _ = d.send(context.WithoutCancel(ctx), code.EndBackup, endTimeout)
	return err
}

// download reads a backup file from a broker.
type download struct {
	ctx     context.Context
	call    Call
	request Request
	pending []byte
}

func (d *download) Read(p []byte) (int, error) {
	if len(d.pending) == 0 {
		data, err := d.send(d.ctx, code.ReadBackup, readTimeout)
		if err != nil {
			return 0, fmt.Errorf("%w: %w", ErrInterrupted, err)
		}
		if len(data) == 0 {
			return 0, io.EOF
		}
		d.pending = data
		d.request.Position += int64(len(data))
	}
	n := copy(p, d.pending)
	d.pending = d.pending[n:]
	return n, nil
}

func (d *download) send(ctx context.Context, request code.Request, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := json.Marshal(d.request)
	if err != nil {
		return nil, err
	}
	return d.call(ctx, request, body)
}

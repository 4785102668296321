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

// Request is the JSON body of READ_BACKUP and END_BACKUP.
type Request struct {
	ID       string `json:"id"`
	Position int64  `json:"position"`
	Saved    bool   `json:"saved"`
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
func Fetch(ctx context.Context, call Call, out Destination, progress Progress) (Manifest, error) {
	d := &download{ctx: ctx, call: call}
	id, err := d.send(ctx, code.BeginBackup, idleTimeout)
	if err != nil {
		return Manifest{}, err
	}
	d.request.ID = string(id)
	m, err := Verify(io.TeeReader(d, out), progress)
	if err == nil {
		err = out.Commit()
	}
	d.request.Saved = err == nil
	// If this request is lost, the broker releases the backup after idleTimeout.
	_, _ = d.send(context.WithoutCancel(ctx), code.EndBackup, endTimeout)
	return m, err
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

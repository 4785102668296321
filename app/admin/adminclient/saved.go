package adminclient

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// SavedFiles lists the files of castor site rejoin that wait at a broker.
func (c *Client) SavedFiles(ctx context.Context, addr string) (list []adminext.SavedFile, _ error) {
	r, err := c.Call(ctx, addr, request{Code: code.ListSavedFiles, Timeout: statsTimeout})
	if err != nil {
		return nil, err
	}
	return list, json.Unmarshal(r.Body, &list)
}

// OpenSavedFile returns a reader of such a file.
func (c *Client) OpenSavedFile(ctx context.Context, addr, path string) io.Reader {
	return &pagedReader{next: func(position int64) ([]byte, error) {
		data, _ := json.Marshal(adminext.SavedRead{Path: path, Position: position}) // It cannot fail.
		r, err := c.Call(ctx, addr, request{Code: code.ReadSavedFile, Body: data, Timeout: statsTimeout})
		if err != nil {
			return nil, err
		}
		return r.Body, nil
	}}
}

// pagedReader reads until next returns nothing.
type pagedReader struct {
	next     func(position int64) ([]byte, error)
	page     []byte
	position int64
}

func (r *pagedReader) Read(p []byte) (_ int, err error) {
	if len(r.page) == 0 {
		r.page, err = r.next(r.position)
	}
	if len(r.page) == 0 {
		return 0, cmp.Or(err, io.EOF)
	}
	n := copy(p, r.page)
	r.page = r.page[n:]
	r.position += int64(n)
	return n, nil
}

// SettleSavedFiles tells a broker that some of its files wait no longer.
func (c *Client) SettleSavedFiles(ctx context.Context, addr string, s adminext.SavedSettlement) error {
	data, _ := json.Marshal(s) // It cannot fail.
	return c.Do(ctx, addr, request{Code: code.SettleSavedFiles, Body: data, Timeout: statsTimeout})
}

// StoreSaved has a broker group store a saved message, unless it has that or a newer value of its key. The message
// must have its id, and head its Place. The call follows a failover, and never causes a duplicate.
func (c *Client) StoreSaved(
	ctx context.Context, q *Queue, head adminext.SavedMessage, m Outgoing,
) (outcome adminext.SavedOutcome, _ error) {
	err := SendCompressing(m, func(m Outgoing) error {
		content, err := m.Content()
		if err != nil {
			return err
		}
		head.Topic = q.Topic
		head.Queue = q.QueueID
		head.Flag = m.Flag
		head.SysFlag = m.SysFlag
		head.Properties = content.Properties
		line, _ := json.Marshal(head) // It cannot fail.
		data := slices.Concat(line, []byte("\n"), m.Body)
		req := request{Code: code.StoreSavedMessage, Body: data, Timeout: statsTimeout}
		return c.followFailover(ctx, q, func() error {
			r, err := c.Call(ctx, q.Addr, req)
			if err == nil {
				outcome = adminext.SavedOutcome(r.Body)
			}
			return err
		})
	})
	return outcome, err
}

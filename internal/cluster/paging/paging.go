// Package paging carries a table of any size in several responses.
//
// A request names the first key that it wants, and the response names the first key that it has left
// out. So a table may change between two pages, and a row that exists throughout is read exactly once.
// A server that does not know these ext fields answers with the whole table, which is the only page.
package paging

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	rowsField = "castorPageRows" // In a request, the most rows that it wants. It asks for pages.
	fromField = "castorPageFrom" // In a request, the lowest key. The first request has none.
	nextField = "castorPageNext" // In a response, the lowest key of the next page. The last one has none.

	// MaxRows is the number of rows in a full page. A server sorts its table for every page, so they are large.
	MaxRows = 25_000
	// MaxBytes is the size of the largest body that fits the frames of every peer, with room for a header.
	MaxBytes = remoting.MaxFrame - 64<<10
)

// Reply answers a request for a table with a page, or with all rows if it asks for none. build returns
// the body for some of the rows. Rows with equal keys stay in one page. Reply may reorder rows.
func Reply[T any](r *remoting.Request, h header.Appender, rows []T, key func(T) string, build func([]T) any) error {
	text, paged := r.Ext(rowsField)
	if !paged {
		data := fastjson.Marshal(build(rows))
		if len(data) > MaxBytes {
			return code.New(code.SystemError, "the table has %d rows in %d bytes, more than a frame holds; "+
				"Castor's mqadmin reads it in pages", len(rows), len(data))
		}
		return r.OK(h, data)
	}
	limit, err := strconv.Atoi(text)
	if err != nil || limit < 1 {
		return code.New(code.InvalidParameter, "the field %s must be a positive number, not %.32q", rowsField, text)
	}
	from, _ := r.Ext(fromField)
	slices.SortStableFunc(rows, func(a, b T) int { return strings.Compare(key(a), key(b)) })
	first, _ := slices.BinarySearchFunc(rows, from, func(row T, k string) int { return strings.Compare(key(row), k) })
	rows = rows[first:]
	for limit = min(limit, MaxRows); ; limit /= 2 {
		n := min(limit, len(rows))
		for n < len(rows) && key(rows[n]) == key(rows[n-1]) {
			n++
		}
		data := fastjson.Marshal(build(rows[:n]))
		if len(data) > MaxBytes && limit > 1 {
			continue
		}
		if n < len(rows) {
			h = rocketmq.WithFields(h, nextField, key(rows[n]))
		}
		return r.OK(h, data)
	}
}

// ReplyList is Reply for a body that is a JSON array of the rows.
func ReplyList[T any](r *remoting.Request, rows []T, key func(T) string) error {
	return Reply(r, nil, rows, key, func(page []T) any { return page })
}

// Name is the key of a row that is a name.
func Name(name string) string { return name }

// Call sends a request with the given header. A response other than SUCCESS is an error.
type Call func(header.Appender) (*remoting.Reply, error)

// Read passes each page of a table to take. h has the request's own fields, and may be nil. rows limits
// a page, and is 0 for MaxRows.
func Read(h header.Appender, rows int, call Call, take func(*remoting.Reply) error) error {
	if rows <= 0 {
		rows = MaxRows
	}
	first := rocketmq.WithFields(h, rowsField, strconv.Itoa(rows))
	for asked, from := first, ""; ; asked = rocketmq.WithFields(first, fromField, from) {
		reply, err := call(asked)
		if err != nil {
			return err
		}
		next, more := reply.Ext(nextField)
		if more && next <= from {
			return fmt.Errorf("malformed response: the pages do not advance: the page after %.64q begins at %.64q",
				from, next)
		}
		if err := take(reply); err != nil || !more {
			return err
		}
		from = next
	}
}

// ReadList is Read for a JSON array. It returns the text of the whole array.
func ReadList(h header.Appender, rows int, call Call) (list []byte, _ error) {
	err := Read(h, rows, call, func(reply *remoting.Reply) error {
		if list == nil {
			list = bytes.Clone(reply.Body)
			return nil
		}
		before, closed := bytes.CutSuffix(list, []byte("]"))
		after, opened := bytes.CutPrefix(reply.Body, []byte("["))
		if !closed || !opened {
			return errors.New("cannot read the server's list: malformed response: a page is no JSON array")
		}
		if len(before) > 1 && len(after) > 1 {
			before = append(before, ',')
		}
		list = append(before, after...)
		return nil
	})
	return list, err
}

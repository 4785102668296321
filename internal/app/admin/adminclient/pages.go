package adminclient

import (
	"context"
	"fmt"
	"maps"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// pageCall returns a function that sends req with another header.
func (c *Client) pageCall(ctx context.Context, addr string, req request) paging.Call {
	return func(h header.Appender) (*remoting.Reply, error) {
		req.Header = h
		return c.Call(ctx, addr, req)
	}
}

// readPages decodes each page of a table and passes it to take.
func readPages[T any](c *Client, call paging.Call, take func(*T)) error {
	return paging.Read(nil, c.PageRows, call, func(r *remoting.Reply) error {
		page, err := cluster.Body[T](r, nil)
		if err == nil {
			take(page)
		}
		return err
	})
}

// readList reads a table that is a JSON array.
func readList[T any](ctx context.Context, c *Client, addr string, req request) ([]T, error) {
	data, err := paging.ReadList(req.Header, c.PageRows, c.pageCall(ctx, addr, req))
	if err != nil {
		return nil, err
	}
	reply := &remoting.Reply{}
	reply.Body = data
	return decodeValue[[]T](reply, nil)
}

// merge adds the rows of a page to a table, which may be nil.
func merge[K comparable, V any](table *map[K]V, page map[K]V) {
	if *table == nil {
		*table = page
	} else {
		maps.Copy(*table, page)
	}
}

// maxRestarts bounds how often readNumbered starts over because the table has changed.
const maxRestarts = 3

// numbered describes a table that can also be read in the numbered pages of Apache RocketMQ.
type numbered[T any] struct {
	ask    func(seq int32, version string) header.Appender
	extent func(*T) (rows int, version body.DataVersion)
	add    func(all, page *T)
}

// read reads the table by keys. After SYSTEM_ERROR, which is the answer of an earlier release to a
// table that exceeds a frame, it reads the numbered pages.
func (n numbered[T]) read(c *Client, call paging.Call) (*T, error) {
	all := new(T)
	err := readPages(c, call, func(page *T) { n.add(all, page) })
	if Code(err) == code.SystemError {
		return n.readNumbered(call)
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}

func (n numbered[T]) readNumbered(call paging.Call) (*T, error) {
	all := new(T)
	seq := 0
	known := ""
	for restarts := 0; restarts <= maxRestarts; {
		page, err := cluster.Body[T](call(n.ask(int32(seq), known)))
		if err != nil {
			return nil, err
		}
		rows, version := n.extent(page)
		if text := string(fastjson.Marshal(&version)); text != known { // The broker has started over.
			all = new(T)
			seq = 0
			known = text
			restarts++
		}
		n.add(all, page)
		if rows == 0 {
			return all, nil
		}
		seq += rows
	}
	return nil, fmt.Errorf("the list of topics or consumer groups has changed %d times while it was read; try again",
		maxRestarts)
}

var topicPages = numbered[body.TopicConfigAndMappingSerializeWrapper]{
	ask: func(seq int32, version string) header.Appender {
		return &header.GetAllTopicConfigRequest{TopicSeq: header.Some(seq), DataVersion: version}
	},
	extent: func(page *body.TopicConfigAndMappingSerializeWrapper) (int, body.DataVersion) {
		return len(page.TopicConfigTable), page.DataVersion
	},
	add: func(all, page *body.TopicConfigAndMappingSerializeWrapper) {
		merge(&all.TopicConfigTable, page.TopicConfigTable)
		merge(&all.TopicQueueMappingDetailMap, page.TopicQueueMappingDetailMap)
		merge(&all.TopicQueueMappingInfoMap, page.TopicQueueMappingInfoMap)
		all.DataVersion = page.DataVersion
		all.MappingDataVersion = page.MappingDataVersion
	},
}

var groupPages = numbered[body.SubscriptionGroupWrapper]{
	ask: func(seq int32, version string) header.Appender {
		return &header.GetAllSubscriptionGroupRequest{GroupSeq: header.Some(seq), DataVersion: version}
	},
	extent: func(page *body.SubscriptionGroupWrapper) (int, body.DataVersion) {
		return len(page.SubscriptionGroupTable), page.DataVersion
	},
	add: func(all, page *body.SubscriptionGroupWrapper) {
		merge(&all.SubscriptionGroupTable, page.SubscriptionGroupTable)
		merge(&all.ForbiddenTable, page.ForbiddenTable)
		all.DataVersion = page.DataVersion
	},
}

package adminclient

import (
	"context"
	"maps"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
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

// readTable reads all pages of a table, and joins them with add.
func readTable[T any](c *Client, call paging.Call, add func(all, page *T)) (*T, error) {
	all := new(T)
	if err := readPages(c, call, func(page *T) { add(all, page) }); err != nil {
		return nil, err
	}
	return all, nil
}

func addTopics(all, page *body.TopicConfigAndMappingSerializeWrapper) {
	merge(&all.TopicConfigTable, page.TopicConfigTable)
	merge(&all.TopicQueueMappingDetailMap, page.TopicQueueMappingDetailMap)
	merge(&all.TopicQueueMappingInfoMap, page.TopicQueueMappingInfoMap)
	all.DataVersion = page.DataVersion
	all.MappingDataVersion = page.MappingDataVersion
}

func addGroups(all, page *body.SubscriptionGroupWrapper) {
	merge(&all.SubscriptionGroupTable, page.SubscriptionGroupTable)
	merge(&all.ForbiddenTable, page.ForbiddenTable)
	all.DataVersion = page.DataVersion
}

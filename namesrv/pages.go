package namesrv

import (
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Limits of the registrations that wait on one connection for their last page.
const (
	maxStagedRegistrations = 64
	maxStagedTopics        = 2_000_000
)

// registrar is the state of a connection over which a broker has registered. It ends with the connection.
type registrar struct {
	mu     sync.Mutex
	staged map[sender]*staged
}

// sender identifies one of the brokers that share a connection.
type sender struct{ name, addr string }

// staged holds the pages that have come so far.
type staged struct {
	page, pages int
	topics      map[string]body.TopicConfig
	mappings    map[string]body.TopicQueueMappingInfo
}

// registrarOf marks a connection as that of a broker.
func registrarOf(c *remoting.Conn) *registrar {
	p := peerOf(c)
	p.registrar.CompareAndSwap(nil, &registrar{staged: map[sender]*staged{}})
	return p.registrar.Load()
}

// assemble collects the pages of a registration. It reports whether reg is whole, and then has given it
// the topics of all pages. Routes thus change in one step, and never lack a part of the table.
func (c *registrar) assemble(r *remoting.Request, reg *Registration) (whole bool, _ error) {
	text, paged := r.Ext(routeext.Page)
	if !paged {
		return true, nil
	}
	number, count, _ := strings.Cut(text, "/")
	page, pageErr := strconv.Atoi(number)
	pages, pagesErr := strconv.Atoi(count)
	if pageErr != nil || pagesErr != nil || page < 1 || page > pages {
		return false, code.New(code.InvalidParameter, "field %s must be like 1/3, not %.32q", routeext.Page, text)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	from := sender{strings.Clone(reg.Name), strings.Clone(reg.Addr)}
	s := c.staged[from]
	delete(c.staged, from)
	if page == 1 {
		s = &staged{
			pages: pages, topics: map[string]body.TopicConfig{}, mappings: map[string]body.TopicQueueMappingInfo{},
		}
	}
	if s == nil || s.page != page-1 || s.pages != pages {
		return false, code.New(code.InvalidParameter, "page %d of a registration has come without earlier ones", page)
	}
	held := len(s.topics) + len(s.mappings) + len(reg.Topics) + len(reg.Mappings)
	for _, other := range c.staged {
		held += len(other.topics) + len(other.mappings)
	}
	if held > maxStagedTopics || len(c.staged) >= maxStagedRegistrations {
		return false, code.New(code.InvalidParameter,
			"a connection may register at most %d topics of %d brokers at once",
			maxStagedTopics, maxStagedRegistrations)
	}
	maps.Copy(s.topics, reg.Topics)
	maps.Copy(s.mappings, reg.Mappings)
	s.page = page
	if page < pages {
		c.staged[from] = s
		return false, nil
	}
	full, _ := r.Ext(routeext.FullPages)
	reg.Topics = s.topics
	reg.Mappings = s.mappings
	reg.Full = full == "true"
	return true, nil
}

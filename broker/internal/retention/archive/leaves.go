package archive

import (
	"fmt"
	"path"

	"github.com/castor-mq/castor/store/cold"
)

// Leaves implements kind.Service.Leaves for the objects of a catalog, which may be nil.
func Leaves(c *cold.Catalog) []string {
	if c == nil || len(c.Segments) == 0 {
		return nil
	}
	var bytes int64
	for i := range c.Segments {
		bytes += c.Segments[i].RecordBytes
	}
	return []string{fmt.Sprintf("%d objects in cold storage, with %d bytes of messages, under %q: "+
		"no other broker group reads or deletes them, whatever reserve.time says",
		len(c.Segments), bytes, path.Dir(c.Segments[len(c.Segments)-1].Key))}
}

package adminclient

import (
	"context"
	"time"

	"github.com/castor-mq/castor/remoting/code"
)

// GiveUpColdObject removes an unreadable object from a group's cold storage. The master first tries
// to read all of it.
func (c *Client) GiveUpColdObject(ctx context.Context, master, key string) error {
	return c.Do(ctx, master, request{Code: code.GiveUpColdObject, Body: []byte(key), Timeout: 3 * time.Minute})
}

// TakeOverColdObjects makes a restored group the owner of the objects that it has inherited.
func (c *Client) TakeOverColdObjects(ctx context.Context, master string) error {
	return c.Do(ctx, master, request{Code: code.TakeOverColdObjects})
}

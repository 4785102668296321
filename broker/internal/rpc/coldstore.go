package rpc

import "github.com/castor-mq/castor/remoting"

// ColdStoreHandlers serves an operator's decisions about the objects in cold storage.
type ColdStoreHandlers struct {
	Archive interface {
		GiveUp(key string) error
		TakeOver() error
	}
}

// GiveUp serves GIVE_UP_COLD_OBJECT, whose body is the object's key.
func (x *ColdStoreHandlers) GiveUp(r *remoting.Request) error {
	return replyEmpty(r, x.Archive.GiveUp(string(r.Body)))
}

// TakeOver serves TAKE_OVER_COLD_OBJECTS.
func (x *ColdStoreHandlers) TakeOver(r *remoting.Request) error {
	return replyEmpty(r, x.Archive.TakeOver())
}

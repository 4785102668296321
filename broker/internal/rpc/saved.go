package rpc

import (
	"bytes"

	"github.com/castor-mq/castor/broker/internal/transfer/saved"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/savedfile"
)

// SavedHandlers serves `castor site resend`. Its requests read and write the messages of any topic.
type SavedHandlers struct {
	*Adapter
	Files    *savedfile.List
	Messages *saved.Service
}

// List serves LIST_SAVED_FILES.
func (x *SavedHandlers) List(r *remoting.Request) error {
	_ = x.Files.Refresh() // The list in memory is right, and List.Run reports the disk.
	return replyJSON(r, x.Files.Waiting())
}

// Read serves READ_SAVED_FILE.
func (x *SavedHandlers) Read(r *remoting.Request, request *adminext.SavedRead) error {
	data, err := x.Files.Read(request.Path, request.Position)
	if err != nil {
		return code.New(code.InvalidParameter, "%v", err)
	}
	return r.OK(nil, data)
}

// Settle serves SETTLE_SAVED_FILES.
func (x *SavedHandlers) Settle(r *remoting.Request, request *adminext.SavedSettlement) error {
	if err := x.Files.Settle(request.Paths); err != nil {
		return err
	}
	return r.OK(nil, nil)
}

// Store serves STORE_SAVED_MESSAGE.
func (x *SavedHandlers) Store(r *remoting.Request) error {
	var m adminext.SavedMessage
	head, data, _ := bytes.Cut(r.Body, []byte("\n"))
	if err := fastjson.UnmarshalStandard(head, &m); err != nil {
		return code.New(code.InvalidParameter, "the request does not begin with a line that describes a message")
	}
	outcome, err := x.Messages.Put(x.Call(r), &m, data)
	if err != nil {
		return err
	}
	return r.OK(nil, []byte(outcome))
}

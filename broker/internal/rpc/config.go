package rpc

import (
	"errors"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ConfigHandlers serves the requests that read and update the broker's configuration.
type ConfigHandlers struct {
	// Read returns the configuration as properties, with secrets masked, and its version.
	Read func() ([]byte, body.DataVersion)
	// Write applies all of the given properties, or none.
	Write func(properties []byte) (conf.Outcome, error)
	// Warn describes the unread messages that the settings are about to delete, if there are any.
	Warn func() string
}

// Get serves GET_BROKER_CONFIG.
func (x *ConfigHandlers) Get(r *remoting.Request) error {
	text, version := x.Read()
	return r.OK(&header.GetBrokerConfigResponse{Version: string(fastjson.Marshal(&version))}, text)
}

// Update serves UPDATE_BROKER_CONFIG. The remark names the keys that are not in force.
func (x *ConfigHandlers) Update(r *remoting.Request) error {
	outcome, err := x.Write(r.Body)
	switch {
	case errors.Is(err, conf.ErrDenied):
		return code.New(code.NoPermission, "Can not update config in black list.")
	case errors.Is(err, conf.ErrNotSaved), errors.As(err, new(*code.Error)):
		return err
	case err != nil:
		return code.New(code.InvalidParameter, "%v", err)
	}
	r.Reply(code.Success, strings.Trim(outcome.Remark()+"; "+x.Warn(), "; "), nil, nil)
	return nil
}

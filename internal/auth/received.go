package auth

import (
	"fmt"
	"sync"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// binaryCommand is the header around the fields that AsReceived parses. It is never changed.
var binaryCommand = remoting.Command{Enc: header.Binary}

// commands holds the memory into which headers are parsed.
var commands = sync.Pool{New: func() any { return new(remoting.Command) }}

// AsReceived calls f with a request as a server will parse it. f may retain the names and values
// of its fields, but not the command. AsReceived fails with remoting.ErrTooLarge if no header can hold them.
func AsReceived(rc code.Request, h header.Appender, body []byte, f func(*remoting.Command) error) error {
	const usualBytes = 512
	c := commands.Get().(*remoting.Command)
	defer commands.Put(c)
	frame := remoting.AppendCommand(make([]byte, 0, usualBytes), &binaryCommand, h, nil)
	if c.Parse(frame[4:]) != nil {
		return fmt.Errorf("%w: no header holds its fields", remoting.ErrTooLarge)
	}
	c.Code = int32(rc)
	c.Body = body
	err := f(c)
	c.Body = nil
	return err
}

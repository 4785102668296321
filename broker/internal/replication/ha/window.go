package ha

import "github.com/castor-mq/castor/broker/internal/replication/replica"

// Window implements Mode.
func (c *Controlled) Window() int64 { return c.node.Window() }

// Window implements Mode.
func (*Standalone) Window() int64 { return replica.MaxWindow }

// Window implements Mode.
func (m *Master) Window() int64 { return m.node.Window() }

// Window implements Mode.
func (s *Slave) Window() int64 { return s.node.Window() }

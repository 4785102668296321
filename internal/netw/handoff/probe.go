package handoff

import (
	"encoding/binary"

	"github.com/castor-mq/castor/internal/netw/proxyproto"
)

const (
	// ProbeTag is the PROXY header tag of a probe.
	ProbeTag = "castor-probe"
	// BrokerDown is a port keeper's answer to a probe. No frame starts with this byte.
	BrokerDown = 0xFF
)

// Probe returns the bytes that tell a broker from its port keeper. A keeper answers BrokerDown. A
// broker of any release answers GET_BROKER_HA_STATUS, or closes the connection if it requires TLS.
func Probe() []byte {
	const request = `{"code":907,"flag":0,"language":"GO","opaque":1,"version":0}`
	b := proxyproto.Header{Tag: ProbeTag}.Bytes()
	b = binary.BigEndian.AppendUint32(b, uint32(4+len(request)))
	return append(binary.BigEndian.AppendUint32(b, uint32(len(request))), request...)
}

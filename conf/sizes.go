package conf

import (
	"fmt"
	"strconv"

	"github.com/castor-mq/castor/internal/base/limits"
)

const (
	// javaFrame is the largest frame that a Java client reads by default.
	javaFrame = 16 << 20
	// frameHeadroom exceeds what a frame holds beside the body of one message, or beside a batch of records.
	frameHeadroom = 256 << 10
	// defaultBufferBytes is proxyBufferBytes without a memory limit.
	defaultBufferBytes = 128 << 20
)

// frameFor returns the size of the largest frame that a server must read.
func frameFor(frameMaxLength, maxMessageSize int32) int {
	return max(int(frameMaxLength), int(maxMessageSize)+frameHeadroom)
}

// MaxFrame returns the size of the largest request that the broker must read.
func (b *Broker) MaxFrame() int { return frameFor(b.FrameMaxLength, b.MaxMessageSize) }

// MaxFrame returns the size of the largest remoting request that the proxy must read.
func (p *Proxy) MaxFrame() int { return frameFor(p.FrameMaxLength, p.MaxMessageSize) }

// MaxBatchBytes returns the most bytes of records in a reply that has more than one. It does not grow with
// the broker's frame, because a client may have the default.
func (b *Broker) MaxBatchBytes() int { return min(int(b.FrameMaxLength), javaFrame) - frameHeadroom }

const tooSmallForMessages = "too small: the proxy refuses some messages that maxMessageSize allows"

func (r *Report) suspicious(key string, value int64, format string, args ...any) {
	detail := fmt.Sprintf(format, args...)
	r.add(Finding{Kind: Suspicious, Key: key, Value: strconv.FormatInt(value, 10), Detail: detail})
}

// reportFrame warns of messages that the server accepts and its clients may be unable to read.
func reportFrame(r *Report, frameMaxLength, maxMessageSize int32) {
	if needed := frameFor(0, maxMessageSize); needed > int(frameMaxLength) {
		r.suspicious("frameMaxLength", int64(frameMaxLength), "maxMessageSize raises it; Java's remoting clients need "+
			"-Dcom.rocketmq.remoting.frameMaxLength=%d to receive the largest messages", needed)
	}
}

// completeSizes makes the proxy's limits follow maxMessageSize and the memory limit.
func (p *Proxy) completeSizes(r *Report) {
	reportFrame(r, p.FrameMaxLength, p.MaxMessageSize)
	request := int64(frameFor(0, p.MaxMessageSize))
	if p.MaxRequestSize == javaFrame && request > javaFrame {
		p.MaxRequestSize = int32(request)
		r.adjusted("grpcMaxInboundMessageSize", strconv.FormatInt(request, 10), "derived from maxMessageSize")
	}
	if p.BufferBytes == defaultBufferBytes {
		p.BufferBytes = bufferBytes(limits.Memory(16, defaultBufferBytes), request)
	}
	if int64(p.MaxRequestSize) < int64(p.MaxMessageSize) {
		r.suspicious("grpcMaxInboundMessageSize", int64(p.MaxRequestSize), tooSmallForMessages)
	}
	if p.BufferBytes < int64(p.MaxMessageSize) {
		r.suspicious("proxyBufferBytes", p.BufferBytes, tooSmallForMessages)
	}
}

// bufferBytes returns a share of the memory, but room for two of the largest requests in any case.
func bufferBytes(share, request int64) int64 { return max(share, 2*request) }

package messaging

import (
	"context"
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// maxFields bounds the fields of a request. Two bytes on the wire can decode to fieldSize.
	maxFields = 100_000
	fieldSize = 128
	// trackedSize is above the capacity up to which gRPC does not return a buffer to its pool.
	trackedSize = 4 << 10
)

// incoming receives a request. A decoding error is kept, because grpc-go would end the call with
// INTERNAL instead of the protocol's status.
type incoming struct {
	request proto.Message
	size    int // An estimate of the memory in use.
	err     error
}

// tracked sends a small response. It is the pool of that response's buffer, and so learns when gRPC has
// written or dropped it.
type tracked struct {
	response proto.Message
	stream   context.Context
	freed    chan error // It has room for the one outcome.
}

// Get implements mem.BufferPool.
func (*tracked) Get(size int) *[]byte { return mem.DefaultBufferPool().Get(size) }

// Put implements mem.BufferPool.
func (t *tracked) Put(buffer *[]byte) {
	mem.DefaultBufferPool().Put(buffer)
	t.freed <- t.stream.Err()
}

// wait returns nil once the response is written, or the error of a stream that has ended before.
func (t *tracked) wait() error {
	select {
	case err := <-t.freed:
		return err
	case <-t.stream.Done(): // gRPC leaves the buffers of a closed connection to the garbage collector.
	}
	if len(t.freed) > 0 {
		return <-t.freed
	}
	return t.stream.Err()
}

// codec extends the protocol buffer codec by the types incoming and tracked.
type codec struct{ encoding.CodecV2 }

func (c codec) Marshal(v any) (_ mem.BufferSlice, err error) {
	t, ok := v.(*tracked)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	buffer := t.Get(trackedSize)
	*buffer, err = (proto.MarshalOptions{}).MarshalAppend((*buffer)[:0], t.response)
	if err != nil {
		return nil, err
	}
	return mem.BufferSlice{mem.NewBuffer(buffer, t)}, nil
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	in, ok := v.(*incoming)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	raw := buffer.ReadOnlyData()
	fields := countFields(raw, in.request.ProtoReflect().Descriptor())
	in.size = len(raw) + fields*fieldSize
	if fields > maxFields {
		in.err = fmt.Errorf("more than %d fields in one gRPC message", maxFields)
	} else {
		in.err = proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, in.request)
	}
	return nil
}

// countFields counts nested fields up to the first malformed one. No type contains itself.
func countFields(raw []byte, kind protoreflect.MessageDescriptor) (count int) {
	for ; len(raw) > 0 && count <= maxFields; count++ {
		number, wireType, size := protowire.ConsumeField(raw)
		if size < 0 {
			break
		}
		if field := kind.Fields().ByNumber(number); wireType == protowire.BytesType && field != nil {
			if inner := field.Message(); inner != nil {
				_, _, tagSize := protowire.ConsumeTag(raw)
				value, _ := protowire.ConsumeBytes(raw[tagSize:])
				count += countFields(value, inner)
			}
		}
		raw = raw[size:]
	}
	return count
}

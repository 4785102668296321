package snapshot

import (
	"bufio"
	"fmt"
	"io"

	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/projections"
)

// From format level 2 on, a snapshot has this section between the queues and the state:
//
//	8      magic
//	entry  name (u16 length, bytes), applied offset i64, chunks (u16 length, bytes), u16 0
//	2      0
//	4      CRC-32C of the snapshot so far
const projectionsMagic = "castorpj"

// projections writes the section.
func (out *writer) projections(files *derived.Files) error {
	all := files.Projections.All
	if len(all) == 0 {
		return nil
	}
	files.Saving.Lock()
	defer files.Saving.Unlock()
	var at int64
	var writes []func(io.Writer) error
	files.Pause(func() {
		at = files.Log.Dispatched.Load()
		for _, p := range all {
			writes = append(writes, p.Snapshot())
		}
	})
	if err := files.Log.Broken.Load(); err != nil {
		return *err
	}
	out.raw([]byte(projectionsMagic))
	for i, p := range all {
		out.chunk([]byte(p.Name()))
		out.raw(be.AppendUint64(nil, uint64(max(at, p.From))))
		if writes[i] != nil {
			if err := writes[i](out); err != nil {
				return fmt.Errorf("write the %s state to the snapshot: %w", p.Name(), err)
			}
		}
		out.chunk(nil)
	}
	out.endSection()
	return out.err
}

// projections reads the section, if there is one. It installs the entries or only checks them.
func (in *reader) projections(set *projections.Set, install bool) error {
	if magic, _ := in.r.Peek(len(projectionsMagic)); string(magic) != projectionsMagic {
		return in.err
	}
	in.take(len(projectionsMagic))
	for name := string(in.chunk()); name != ""; name = string(in.chunk()) {
		p := set.Find(name)
		if p == nil {
			in.fail(fmt.Errorf("the snapshot holds data of the feature %.64q, which this broker does not know", name))
			break
		}
		applied := in.int64()
		data := bufio.NewReader(&chunkReader{in: in})
		var content io.Reader // It stays nil for the empty state.
		if _, err := data.Peek(1); err != io.EOF {
			content = data
		}
		if install {
			if err := p.Replace(content, applied); err != nil {
				return fmt.Errorf("install the snapshot's %s state: %w", name, err)
			}
		}
		_, _ = io.Copy(io.Discard, data) // A read error is kept in in.err.
	}
	in.endSection("projections")
	return in.err
}

package tenants

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	flagResponse = 1
	flagOneway   = 2
	// clientVersion is the version that Java's client 5.3 states.
	clientVersion = 475
	// mostFields is the number of fields in the widest header that a server reads.
	mostFields = 1024
)

type field struct{ name, text string }

// frame is a remoting request or response. The search has its own encoder, because that of package
// remoting refuses the frames that matter most here.
type frame struct {
	code     int32
	flag     int32
	isBinary bool
	fields   []field
	body     []byte
}

// frameOf returns an ordinary request.
func frameOf(rc code.Request, h header.Appender, body []byte) frame {
	f := frame{code: int32(rc), body: body}
	_ = auth.AsReceived(rc, h, nil, func(c *remoting.Command) error { // An ordinary header always fits.
		c.EachExt(func(name, text []byte) bool {
			f.fields = append(f.fields, field{string(name), string(text)})
			return true
		})
		return nil
	})
	return f
}

// signed returns the frame with the two fields of a signature, unless the user has no name.
func (f frame) signed(user auth.Credentials) frame {
	if user.AccessKey == "" {
		return f
	}
	f.fields = append(slices.Clip(f.fields), field{"AccessKey", user.AccessKey})
	sorted := slices.Clone(f.fields)
	slices.SortStableFunc(sorted, func(a, b field) int { return strings.Compare(a.name, b.name) })
	mac := hmac.New(sha1.New, []byte(user.SecretKey))
	for _, x := range sorted {
		if !strings.HasPrefix(x.name, rocketmq.HopField) && x.name != rocketmq.PollSliceField {
			mac.Write([]byte(x.text))
		}
	}
	mac.Write(f.body)
	f.fields = append(f.fields, field{"Signature", base64.StdEncoding.EncodeToString(mac.Sum(nil))})
	return f
}

// encode uses JSON for a frame that a binary header cannot hold.
func (f frame) encode(opaque int32) []byte {
	hasLongName := slices.ContainsFunc(f.fields, func(x field) bool { return len(x.name) > math.MaxInt16 })
	data := make([]byte, 8, 512+len(f.body))
	encoding := header.JSON
	if f.isBinary && !hasLongName {
		encoding = header.Binary
		data = f.appendBinaryHeader(data, opaque)
	} else {
		data = f.appendJSONHeader(data, opaque)
	}
	binary.BigEndian.PutUint32(data[4:], uint32(encoding)<<24|uint32(len(data)-8))
	data = append(data, f.body...)
	binary.BigEndian.PutUint32(data, uint32(len(data)-4))
	return data
}

func (f frame) appendJSONHeader(dst []byte, opaque int32) []byte {
	dst = fmt.Appendf(dst, `{"code":%d,"flag":%d,"language":"JAVA","opaque":%d,"version":%d,"extFields":{`,
		f.code, f.flag, opaque, clientVersion)
	for _, x := range f.fields {
		dst = append(appendQuoted(dst, x.name), ':')
		dst = append(appendQuoted(dst, x.text), ',')
	}
	return append(closeJSON(dst, '}'), '}')
}

func (f frame) appendBinaryHeader(dst []byte, opaque int32) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(f.code))
	dst = append(dst, byte(code.Java))
	dst = binary.BigEndian.AppendUint16(dst, clientVersion)
	dst = binary.BigEndian.AppendUint32(dst, uint32(opaque))
	dst = binary.BigEndian.AppendUint32(dst, uint32(f.flag))
	dst = binary.BigEndian.AppendUint64(dst, 0) // These are the lengths of the remark and of the fields.
	start := len(dst)
	for _, x := range f.fields {
		dst = appendBinaryField(dst, x)
	}
	binary.BigEndian.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return dst
}

func appendBinaryField(dst []byte, x field) []byte {
	dst = append(binary.BigEndian.AppendUint16(dst, uint16(len(x.name))), x.name...)
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(x.text))), x.text...)
}

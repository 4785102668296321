package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
)

// conn writes and reads frames with JSON headers. It uses none of the broker's code.
type conn struct {
	net.Conn
	r       *bufio.Reader
	in, out []byte
	flag    int // That of its requests.
}

func (l *load) dial() (*conn, error) {
	c, err := net.Dial("tcp", l.addr)
	if err != nil {
		return nil, err
	}
	if l.tls {
		c = tls.Client(c, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // The benchmark starts the broker.
	}
	return &conn{Conn: c, r: bufio.NewReaderSize(c, 64<<10)}, nil
}

func (c *conn) write(code, opaque int, body []byte, fields string, args ...any) error {
	b := fmt.Appendf(append(c.out[:0], 0, 0, 0, 0, 0, 0, 0, 0), `{"code":%d,"extFields":{`, code)
	b = fmt.Appendf(fmt.Appendf(b, fields, args...),
		`},"flag":%d,"language":"JAVA","opaque":%d,"serializeTypeCurrentRPC":"JSON","version":475}`, c.flag, opaque)
	binary.BigEndian.PutUint32(b[4:], uint32(len(b)-8))
	c.out = append(b, body...)
	binary.BigEndian.PutUint32(c.out, uint32(len(c.out)-4))
	_, err := c.Write(c.out)
	return err
}

// read returns the next reply, which is valid until the next call. It must have code 0 or one of the others.
func (c *conn) read(others ...int) (header, body []byte, _ error) {
	var sizes [8]byte
	if _, err := io.ReadFull(c.r, sizes[:]); err != nil {
		return nil, nil, err
	}
	n, h := int(binary.BigEndian.Uint32(sizes[:]))-4, binary.BigEndian.Uint32(sizes[4:])&0xffffff
	c.in = slices.Grow(c.in[:0], n)[:n]
	if _, err := io.ReadFull(c.r, c.in); err != nil {
		return nil, nil, err
	}
	if code := number(c.in[:h], `"code":`); code != 0 && !slices.Contains(others, code) {
		return nil, nil, fmt.Errorf("a request was refused: %s", c.in[:h])
	}
	return c.in[:h], c.in[h:], nil
}

// call makes one request, and returns the header of its reply.
func (c *conn) call(code int, fields string, args ...any) ([]byte, error) {
	if err := c.write(code, 0, nil, fields, args...); err != nil {
		return nil, err
	}
	header, _, err := c.read()
	return header, err
}

// text returns the string of a field.
func text(header []byte, field string) []byte {
	_, rest, _ := bytes.Cut(header, []byte(`"`+field+`":"`))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return value
}

// number returns the digits after a key, or -1 without that key.
func number(header []byte, key string) (v int) {
	_, rest, ok := bytes.Cut(header, []byte(key))
	if !ok {
		return -1
	}
	for i := 0; i < len(rest) && rest[i] >= '0' && rest[i] <= '9'; i++ {
		v = v*10 + int(rest[i]-'0')
	}
	return v
}

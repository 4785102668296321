package rpc

import (
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// withBody makes a handler with a typed JSON body out of serve, as remoting.On does for a header.
func withBody[B any](serve func(*remoting.Request, *B) error) ServeFunc {
	return func(r *remoting.Request) error {
		var b B
		if err := decodeBody(r, &b); err != nil {
			return err
		}
		return serve(r, &b)
	}
}

// withOptionalBody is withBody for a request that may come without a body. Its handler then gets the
// zero value.
func withOptionalBody[B any](serve func(*remoting.Request, *B) error) ServeFunc {
	decoding := withBody(serve)
	return func(r *remoting.Request) error {
		if len(r.Body) == 0 {
			return serve(r, new(B))
		}
		return decoding(r)
	}
}

// andBody is withBody for a handler that has a header too. Its result goes to remoting.On.
func andBody[H, B any](serve func(*remoting.Request, H, *B) error) func(*remoting.Request, H) error {
	return func(r *remoting.Request, h H) error {
		var b B
		if err := decodeBody(r, &b); err != nil {
			return err
		}
		return serve(r, h, &b)
	}
}

// decodeBody reads the JSON body of a request into v. A handler calls it only if it must check the
// bytes first, or must not quote them in an error.
func decodeBody(r *remoting.Request, v any) error {
	if err := fastjson.Unmarshal(r.Body, v); err != nil {
		return code.New(code.InvalidParameter, "cannot decode the body of the request: %v", err)
	}
	return nil
}

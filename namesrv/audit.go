package namesrv

import (
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting"
)

// maxAuditedBytes bounds a caller's text in the log.
const maxAuditedBytes = 512

// audit logs an administrative change with its caller. The logger audit writes at any log level.
func (s *Server) audit(r *remoting.Request, what string, fields ...zap.Field) {
	if r.User != "" {
		fields = append(fields, zap.String("user", r.User))
	}
	s.log.Named("audit").Info(what, append(fields, zap.String("client", r.Conn.RemoteAddr()))...)
}

// auditKV logs a change of a key, if there is one. An empty value stands for none.
func (s *Server) auditKV(r *remoting.Request, namespace, key, old, value string) {
	if old == value {
		return
	}
	if conf.IsSecret(key) {
		old = conf.Mask
		value = conf.Mask
	}
	s.audit(r, "key changed", clipped("namespace", namespace), clipped("key", key), clipped("old", old),
		clipped("new", value))
}

// clipped copies a text, which may be part of a request.
func clipped(key, text string) zap.Field {
	return zap.String(key, strings.Clone(text[:min(len(text), maxAuditedBytes)]))
}

package serverlog

import (
	"strings"

	"go.uber.org/zap/zapcore"
)

// auditCore exempts the audit logger, which limits its own rate, from sampling and the log level.
type auditCore struct{ zapcore.Core }

func (c auditCore) Enabled(level zapcore.Level) bool {
	return level >= zapcore.InfoLevel || c.Core.Enabled(level)
}

func (c auditCore) With(fields []zapcore.Field) zapcore.Core { return auditCore{c.Core.With(fields)} }

func (c auditCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if e.LoggerName == "audit" || strings.HasSuffix(e.LoggerName, ".audit") {
		return checked.AddCore(e, c.Core)
	}
	return c.Core.Check(e, checked)
}

package mqadmin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/remoting/body"
)

// writtenPolicy is a retry policy as its file or option has it. Brokers, and the decoder of
// body.GroupRetryPolicy, take a type that they do not know for CUSTOMIZED.
type writtenPolicy struct {
	Type string `json:"type"`
}

// writtenGroup is the part of a consumer group's entry that needs a check before it is decoded.
type writtenGroup struct {
	Policy writtenPolicy `json:"groupRetryPolicy"`
}

// checkPolicy fails for a retry policy of an unknown type.
func checkPolicy(group string, p writtenPolicy) error {
	kind := strings.ToUpper(p.Type)
	exponential := kind == string(body.RetryExponential) || kind == "0"
	if !exponential && !slices.Contains([]string{string(body.RetryCustomized), "1", ""}, kind) {
		return fmt.Errorf("the retry policy of %q has the type %.80q, which is neither EXPONENTIAL nor CUSTOMIZED",
			group, p.Type)
	}
	return nil
}

package serverconf

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestNoToolGetsASecretThatAServerHasSentInClear(t *testing.T) {
	servers := []Server{{Name: "apache", Values: map[string]string{
		"initAuthenticationUser": `{"password":"clear"}`, "coldStorePath": "s3://user:clear@host/bucket",
	}}}
	for key, want := range map[string]string{
		"initAuthenticationUser": conf.Mask, "coldStorePath": "s3://" + conf.Mask + "@host/bucket",
	} {
		check.Equal(t, key, fmt.Sprint(ByValue(servers, key)), "map["+want+":[apache]]")
	}
}

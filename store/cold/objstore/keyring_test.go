package objstore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

func TestRenewalDelaysNoRequestBeforeTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetches := 0
		k := &keyring{minRenewal: time.Second}
		k.fetch = func(_ context.Context, current credentials.Value) (credentials.Value, error) {
			if fetches++; fetches == 1 {
				return credentials.Value{AccessKeyID: "id", Expiration: time.Now().Add(time.Hour)}, nil
			}
			time.Sleep(roleTimeout)
			return current, errors.New("timeout")
		}
		for i, step := range []struct {
			after, wait time.Duration
			fetches     int
		}{
			{0, 0, 1}, {maxRenewal - 1, 0, 1}, {1, 0, 2}, {time.Second, 0, 2}, {time.Minute, 0, 3},
			{time.Hour, roleTimeout, 4}, {0, 0, 4},
		} {
			time.Sleep(step.after)
			start := time.Now()
			v, err := k.Retrieve()
			synctest.Wait()
			if v.AccessKeyID != "id" || time.Since(start) != step.wait || fetches != step.fetches {
				t.Errorf("step %d: %d fetches, waited %v: %v", i, fetches, time.Since(start), err)
			}
		}
	})
}

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cold"
)

const coldCheckTimeout = time.Minute

// examineColdStore tries the folder or bucket of a broker's file with this process's rights.
func examineColdStore(ctx context.Context, c *conf.Broker, cfg *cold.Config) (problems []string) {
	if cfg.Open == nil {
		return nil
	}
	objects, err := cfg.Open()
	if err != nil {
		return []string{"cold storage is set up wrongly: " + err.Error()}
	}
	if closer, ok := objects.(io.Closer); ok {
		defer func() { _ = closer.Close() }()
	}
	ctx, cancel := context.WithTimeout(ctx, coldCheckTimeout)
	defer cancel()
	archiver := cold.Archiver{Objects: objects, Cluster: c.BrokerClusterName, Group: c.BrokerName}
	switch warning, err := archiver.CheckAccess(ctx, rand.Text()); {
	case err != nil:
		return coldCheckProblems("failed: " + err.Error())
	case warning != nil:
		return coldCheckProblems("warning: " + warning.Error())
	}
	fmt.Printf("cold       %s can be written, read and deleted\n", objects)
	return nil
}

// coldCheckProblems explains the value of coldStoreCheck in a broker's status.
func coldCheckProblems(status string) []string {
	switch outcome, cause, _ := strings.Cut(status, ": "); outcome {
	case "failed":
		return []string{"cold storage cannot be used, so the disk may fill up: " + cause}
	case "warning":
		return []string{"cold storage needs attention: " + cause}
	case "pending":
		return []string{"cold storage has not answered since the broker's start"}
	}
	return nil
}

package host

import (
	"fmt"
	"os"
	"slices"

	"github.com/castor-mq/castor/conf"
)

// IdentityKey is the setting that castor init -from gives a copy of another cluster. Only a
// restoration reads it.
const IdentityKey = "clusterIdentity"

// Identity returns the identity that a restored store must have, or "" if it keeps that of its
// backup.
func (f *File) Identity() string { return f.own[IdentityKey].Value }

// IsFile reports whether path is a host's file, which has a key that no broker's file has.
func IsFile(path string) bool {
	all, _ := readKeys(path) // Whoever reads it as a broker's file reports the error.
	return slices.ContainsFunc([]string{"host", "hosts", "dataDir"}, func(key string) bool {
		_, has := all[key]
		return has
	})
}

// Broker returns the configuration of the host's broker, with the controllers that the host has last learned.
func (f *File) Broker() (*conf.Broker, error) {
	learned := *f
	if f.isFurther() {
		learned.ControllerHosts = f.learnedHosts()
	} else {
		learned.Hosts = f.learnedHosts()
	}
	return load[conf.Broker](&learned, Broker)
}

// BrokerToRestore returns the configuration of the host's broker, for a store that is to be built
// from a backup. It fails if the hosts would not create their cluster from that store.
func (f *File) BrokerToRestore() (*conf.Broker, error) {
	_, err := os.Stat(f.memberPath())
	isNew := f.Replicated() && err != nil
	added := SplitHosts(f.own["addedHosts"].Value)
	hasFounders := !f.Added && 2*len(added) < len(f.Hosts)
	switch {
	case isNew && f.Host != f.Hosts[0]:
		return nil, fmt.Errorf("the first host %s creates the broker group, and would do so without this store; "+
			"restore the backup there", f.Hosts[0])
	case isNew && !hasFounders:
		return nil, fmt.Errorf("the hosts %v only join a running cluster; "+
			"run castor init -set addedHosts= and copy the folder again", added)
	}
	return load[conf.Broker](f, Broker)
}

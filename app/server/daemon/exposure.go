package daemon

import (
	"slices"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/format"
)

// exposures lists the access that the components of a process leave open.
func exposures(components ...conf.Component) (open []string) {
	for _, c := range components {
		properties, _ := conf.ParseProperties(conf.Text(c)) // Text writes valid properties.
		config := map[string]string{}
		for _, p := range properties {
			config[p.Key] = p.Value
		}
		for _, text := range membership.Exposures(config, format.Current) { // Only the doctor knows the level.
			if !slices.Contains(open, text) {
				open = append(open, text)
			}
		}
	}
	return open
}

// BrokerExposures lists the access that a broker with this file leaves open. It lists nothing if the
// file cannot be loaded.
func BrokerExposures(file string) []string {
	keys, _, err := load[conf.Broker](&serverFlags{file: file})
	if err != nil {
		return nil
	}
	return exposures(keys)
}

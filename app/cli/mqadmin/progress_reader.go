package mqadmin

import (
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
)

// progressReader adds up the offsets of consumer groups. A reset or a retry creates a group's retry
// topic on one broker only, so the route of that topic does not name all brokers that have offsets.
type progressReader struct {
	*tool
	// running has one broker of each broker group, except those that have failed to answer. It is
	// empty if an option chooses the brokers.
	running []adminclient.Broker
}

func (t *tool) newProgressReader() *progressReader {
	r := &progressReader{tool: t}
	if !t.namesBrokers() {
		var err error
		r.running, err = t.client.OneBrokerPerGroup(t.ctx)
		if err != nil {
			t.warnf("the result may be incomplete: %v", err)
		}
	}
	return r
}

// read returns a group's offsets and the brokers that have answered. It fails if one of the known
// brokers does. It also asks the rest of their clusters, or all clusters if no broker is known. The
// group may have nothing on those, so their failure is only a warning.
func (r *progressReader) read(
	known []adminclient.Broker, group, topic string,
) (stats *body.ConsumeStats, answered []adminclient.Broker, err error) {
	if stats, err = r.client.ConsumeStats(r.ctx, known, group, topic); err != nil {
		return nil, nil, err
	}
	answered = slices.Clone(known)
	for _, b := range slices.Clone(r.running) {
		sameName := func(other adminclient.Broker) bool { return other.Name == b.Name }
		otherCluster := len(known) > 0 && !slices.Contains(adminclient.Clusters(known), b.Cluster)
		if otherCluster || slices.ContainsFunc(known, sameName) {
			continue
		}
		part, err := r.client.ConsumeStats(r.ctx, []adminclient.Broker{b}, group, topic)
		switch {
		case err == nil:
			maps.Copy(stats.OffsetTable, part.OffsetTable)
			stats.ConsumeTps += part.ConsumeTps
			answered = append(answered, b)
		case adminclient.Code(err) == 0:
			r.warnf("%s does not answer, so the result may be incomplete: %v", b.Name, err)
			r.running = slices.DeleteFunc(r.running, sameName)
		default:
			r.warnf("the offsets of %s on %s are left out: %v", group, b.Name, err)
		}
	}
	return stats, answered, nil
}

package console

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

const maxSimilarNames = 8

// missingGroup suggests other groups, and returns the error for the page.
func (r *request) missingGroup(name string, allAnswered bool) error {
	names, err := r.groupNames()
	r.warn(err)
	r.offerRestoration(adminext.GroupSubject + name)
	r.addSimilar(name, names, "/group", r.groupField("group"))
	if !allAnswered {
		return r.errorf("The brokers that answer have no consumer group %s.", abbreviate(name))
	}
	if r.User != "" {
		return r.errorf("There is no consumer group %s that you may see.", abbreviate(name))
	}
	return r.errorf("There is no consumer group %s.", abbreviate(name))
}

// topicBrokers returns the brokers of the parameter "topic". If there are none, it suggests others.
func (r *request) topicBrokers() ([]adminclient.Broker, error) {
	name := r.text("topic")
	brokers, err := r.admin.TopicBrokers(r.ctx, name)
	isOtherFailure := name != "" && adminclient.Code(err) != code.TopicNotExist
	if err == nil || isOtherFailure {
		return brokers, err
	}
	names, err := r.topicNames()
	r.warn(err)
	r.offerRestoration(adminext.TopicSubject + name)
	r.addSimilar(name, names, "/topic", r.topicField("topic"))
	return nil, r.errorf("There is no topic %s, or none of its brokers is running.", abbreviate(name))
}

// addSimilar lists the names that resemble a mistyped one, and offers a field for another try.
func (r *request) addSimilar(name string, names []string, path string, f field) {
	similar := suggest(names, name)
	if best := nearest.Of(name, names); best != "" {
		similar = slices.Insert(slices.DeleteFunc(similar, func(s string) bool { return s == best }), 0, best)
	}
	t := newTable("Name")
	t.Empty = "No name is similar."
	for _, other := range similar[:min(len(similar), maxSimilarNames)] {
		isUnaskedGroupTopic := strings.HasPrefix(other, "%") && !strings.HasPrefix(name, "%")
		if isUnaskedGroupTopic || other == name {
			continue // A retry or dead-letter topic is hardly what was meant.
		}
		target := href(path, f.Name, other)
		if r.http.URL.Path == "/reset" {
			target = r.hrefWith(f.Name, other)
		}
		t.add(link(other, target))
	}
	r.add(block{Heading: r.T("Similar names"), Table: t})
	if r.http.URL.Path == path {
		r.add(block{Form: getForm("Go", f.required())})
	}
}

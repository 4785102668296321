package rpc

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// Subjects reads what administrative requests change.
type Subjects struct {
	BrokerName string
	Tables     *state.Tables
	Meta       *meta.Catalog
	Access     *access.Service
	Offsets    *offset.Service
	// Settings is ConfigHandlers.Read.
	Settings   func() ([]byte, body.DataVersion)
	Retirement func() adminext.Retirement
	Level      func() format.Level
}

// description names the subjects of a request. It ignores a malformed request, which the handler refuses.
type description func(*Subjects, *remoting.Request) []history.Subject

// inField describes a request whose subject is named by a field of its header.
func inField(key string, subject func(*Subjects, string) history.Subject) description {
	return func(s *Subjects, r *remoting.Request) []history.Subject {
		return []history.Subject{subject(s, auth.Field(&r.Command, key))}
	}
}

// inBody describes a request whose subjects are named by its body.
func inBody[T any](subjects func(*Subjects, *T) []history.Subject) description {
	return func(s *Subjects, r *remoting.Request) []history.Subject {
		var v T
		if decodeBody(r, &v) != nil {
			return nil
		}
		return subjects(s, &v)
	}
}

// eachOf describes the items of a list, unless that is too long to be served.
func eachOf[T any](items []T, subject func(T) history.Subject) (list []history.Subject) {
	for i := 0; i < len(items) && len(items) <= meta.MaxBatch; i++ {
		list = append(list, subject(items[i]))
	}
	return list
}

func compared(name string, read func() history.Values) history.Subject {
	return history.Subject{Name: name, Watch: history.Comparing(read)}
}

// inTopic describes what a consumer group has in one topic.
func inTopic(group, topic string, watch func() history.Outcome) []history.Subject {
	return []history.Subject{{Name: adminext.GroupSubject + group, Topic: topic, Watch: watch}}
}

// stating returns a Subject.Watch for a request that has no old values, and sets these if it succeeds.
func stating(values history.Values) func() history.Outcome {
	return func() history.Outcome {
		return func(succeeded bool) (before, after history.Values) {
			if !succeeded {
				return nil, nil
			}
			return history.Values{}, values
		}
	}
}

func queueKey(id int32) string { return "queue " + strconv.Itoa(int(id)) }

func (s *Subjects) topic(name string) history.Subject {
	return compared(adminext.TopicSubject+name, func() history.Values {
		t, _ := s.Tables.Topic(name)
		values := history.Fields(t, "topicName")
		if m, ok := s.Tables.QueueMapping(name); ok && values != nil {
			values["mapping.epoch"], values["mapping.totalQueues"] = fmt.Sprint(m.Epoch), fmt.Sprint(m.TotalQueues)
			for id, items := range m.HostedQueues {
				var groups []string
				for _, item := range items {
					groups = append(groups, item.BrokerName)
				}
				values["mapping."+queueKey(id)] = strings.Join(groups, ",")
			}
		}
		return values
	})
}

func (s *Subjects) listedTopics(b *body.CreateTopicListRequestBody) []history.Subject {
	return eachOf(b.TopicConfigList, func(t body.TopicConfig) history.Subject { return s.topic(t.TopicName) })
}

func (s *Subjects) deletedTopic(name string) history.Subject {
	if s.Meta.IsImplied(name) { // A light message queue has no settings.
		return history.Subject{Name: adminext.TopicSubject + name}
	}
	return s.topic(name)
}

func (s *Subjects) deletedTopics(b *body.TopicList) []history.Subject {
	return eachOf(b.TopicList, s.deletedTopic)
}

func (s *Subjects) emptiedTopic(name string) history.Subject {
	return compared(adminext.TopicSubject+name, func() history.Values {
		values := history.Values{}
		t, _ := s.Tables.Topic(name)
		for id := int32(0); t != nil && id < max(t.ReadQueueNums, t.WriteQueueNums); id++ {
			_, emptied := s.Tables.Hidden(name, id)
			values["start of "+queueKey(id)] = fmt.Sprint(emptied)
		}
		return values
	})
}

// group describes the settings of a consumer group, and its offsets if they are deleted with it.
func (s *Subjects) group(name string, withOffsets bool) history.Subject {
	return compared(adminext.GroupSubject+name, func() history.Values {
		g, _ := s.Tables.Group(name)
		values := history.Fields(g, "groupName")
		if !withOffsets {
			return values
		}
		offsets := s.offsetValues(name)
		if len(offsets) == 0 {
			return values
		}
		maps.Copy(offsets, values)
		return offsets
	})
}

func (s *Subjects) offsetValues(group string) history.Values {
	values := history.Values{}
	if group == "" { // It would stand for all groups.
		return values
	}
	for _, o := range s.Tables.OffsetsOfGroup(group) {
		values["offset in "+o.Topic+" "+queueKey(o.QueueID)] = fmt.Sprint(o.Offset)
	}
	return values
}

func (s *Subjects) offsets(group string) history.Subject {
	return compared(adminext.GroupSubject+group, func() history.Values { return s.offsetValues(group) })
}

func (s *Subjects) configuredGroup(g *body.SubscriptionGroupConfig) []history.Subject {
	return []history.Subject{s.group(g.GroupName, false)}
}

func (s *Subjects) listedGroups(b *body.SubscriptionGroupList) []history.Subject {
	return eachOf(b.GroupConfigList, func(g body.SubscriptionGroupConfig) history.Subject {
		return s.group(g.GroupName, false)
	})
}

func (s *Subjects) deletedGroup(r *remoting.Request) []history.Subject {
	withOffsets := strings.EqualFold(auth.Field(&r.Command, "cleanOffset"), "true")
	return []history.Subject{s.group(auth.Field(&r.Command, "groupName"), withOffsets)}
}

func (s *Subjects) deletedGroups(b *adminext.GroupDeletion) []history.Subject {
	return eachOf(b.Names, func(name string) history.Subject { return s.group(name, b.CleanOffset) })
}

func (s *Subjects) ban(r *remoting.Request) []history.Subject {
	group := auth.Field(&r.Command, "group")
	topic := auth.Field(&r.Command, "topic")
	return inTopic(group, topic, history.Comparing(func() history.Values {
		return history.Values{"readable": strconv.FormatBool(s.Meta.Readable(group, topic))}
	}))
}

func (s *Subjects) requestMode(b *body.SetMessageRequestModeRequestBody) []history.Subject {
	return inTopic(b.ConsumerGroup, b.Topic, history.Comparing(func() history.Values {
		mode, _ := s.Tables.RequestMode(b.Topic, b.ConsumerGroup)
		return history.Fields(mode, "topic", "consumerGroup")
	}))
}

func (s *Subjects) reset(r *remoting.Request) []history.Subject {
	queue, err := strconv.ParseInt(auth.Field(&r.Command, "queueId"), 10, 32)
	if err != nil {
		queue = -1
	}
	return s.positions(auth.Field(&r.Command, "group"), auth.Field(&r.Command, "topic"), int32(queue))
}

func (s *Subjects) undo(u *adminext.Undo) []history.Subject { return s.positions(u.Group, u.Topic, -1) }

// positions describes where a group is in one queue of a topic, or in all if the id is negative.
func (s *Subjects) positions(group, topic string, queueID int32) []history.Subject {
	valuesOf := func(offsets map[int32]int64) history.Values {
		values := history.Values{}
		for id, offset := range offsets {
			if queueID < 0 || id == queueID {
				values[queueKey(id)] = fmt.Sprint(offset)
			}
		}
		return values
	}
	return inTopic(group, topic, func() history.Outcome {
		moved := s.Offsets.WatchReset(group, topic)
		return func(succeeded bool) (history.Values, history.Values) {
			if !succeeded { // Consumers move the offsets too.
				return nil, nil
			}
			before, after := moved()
			return valuesOf(before), valuesOf(after)
		}
	})
}

func (s *Subjects) markedLetters(m *adminext.DeadLetterMarks) []history.Subject {
	counts := map[string]int64{}
	values := history.Values{}
	for _, r := range m.Ranges {
		key := fmt.Sprintf("dead letters %v", r.State)
		counts[key] += r.End - r.Begin
		values[key] = fmt.Sprint(counts[key])
	}
	return inTopic(m.Group, "", stating(values))
}

func (s *Subjects) dismissal(q *adminext.MissQuery) []history.Subject {
	if q.Group == "" || q.Group == adminext.EveryGroup {
		return s.brokerGroup(nil)
	}
	return inTopic(q.Group, q.Topic, nil)
}

func (s *Subjects) user(name string) history.Subject {
	return compared(adminext.UserSubject+name, func() history.Values {
		u, _ := s.Access.User(name)
		if u == nil {
			return nil
		}
		values := history.Fields(new(u.Info()), "username")
		values["password"] = history.Secret(u.Secret.Reveal())
		if u.Old != nil {
			values["oldPassword"] = history.Secret(u.Old.Reveal())
		}
		for _, p := range u.Policy.Info() {
			for _, e := range p.Entries {
				rule := e.Decision + " " + strings.Join(e.Actions, ",")
				if len(e.SourceIps) > 0 {
					rule += " from " + strings.Join(e.SourceIps, ",")
				}
				values[p.PolicyType+" rule on "+e.Resource] = rule
			}
		}
		return values
	})
}

func (s *Subjects) rules(r *remoting.Request) []history.Subject {
	var acl body.AclInfo
	if code.Request(r.Code) != code.AuthDeleteACL {
		_ = decodeBody(r, &acl) // The handler reports any error.
	}
	name, _ := auth.ParseSubject(cmp.Or(acl.Subject, auth.Field(&r.Command, "subject")))
	return []history.Subject{s.user(name)}
}

func (s *Subjects) quotas(list *[]adminext.Quota) []history.Subject {
	return eachOf(*list, func(q adminext.Quota) history.Subject {
		name, _ := s.Access.Quotas().LimitsOf(q.Subject)
		return history.Subject{Name: name, Restricted: true, Watch: history.Comparing(func() history.Values {
			values := history.Values{}
			_, limits := s.Access.Quotas().LimitsOf(q.Subject)
			for kind, limit := range limits {
				values["quota "+kind] = fmt.Sprint(limit)
			}
			return values
		})}
	})
}

func (s *Subjects) coldReadLimit(group string) history.Subject {
	subject := compared(adminext.GroupSubject+group, func() history.Values {
		if limit, ok := s.Tables.ColdReadLimit(group); ok {
			return history.Values{"cold read threshold": fmt.Sprint(limit)}
		}
		return history.Values{}
	})
	subject.Restricted = true
	return subject
}

func (s *Subjects) coldReadLimits(r *remoting.Request) []history.Subject {
	list, _ := conf.ParseProperties(r.Body)
	return eachOf(list, func(p conf.Property) history.Subject { return s.coldReadLimit(p.Key) })
}

func (s *Subjects) removedColdReadLimit(r *remoting.Request) []history.Subject {
	return []history.Subject{s.coldReadLimit(string(r.Body))}
}

func (s *Subjects) ofBrokerGroup(watch func() history.Outcome) []history.Subject {
	return []history.Subject{{Name: adminext.BrokerSubject + s.BrokerName, Watch: watch}}
}

// brokerGroup describes a request whose effect on the broker group has no values.
func (s *Subjects) brokerGroup(*remoting.Request) []history.Subject { return s.ofBrokerGroup(nil) }

func (s *Subjects) coldObject(r *remoting.Request) []history.Subject {
	return s.ofBrokerGroup(stating(history.Values{"object given up": string(r.Body)}))
}

func (s *Subjects) forgottenGroup(r *remoting.Request) []history.Subject {
	return s.ofBrokerGroup(stating(history.Values{"broker group forgotten": string(r.Body)}))
}

func (s *Subjects) joinedCluster(r *remoting.Request) []history.Subject {
	return s.ofBrokerGroup(stating(history.Values{"joined the cluster of": string(r.Body)}))
}

func (s *Subjects) dismissedConflicts(*remoting.Request) []history.Subject {
	return s.ofBrokerGroup(stating(history.Values{"conflicts": "dismissed"}))
}

func (s *Subjects) settledFiles(request *adminext.SavedSettlement) []history.Subject {
	name := "saved file sent"
	if request.Dismissed {
		name = "saved file dismissed"
	}
	return s.ofBrokerGroup(stating(history.Values{name: strings.Join(request.Paths, ", ")}))
}

func (s *Subjects) retirement(*remoting.Request) []history.Subject {
	return s.ofBrokerGroup(history.Comparing(func() history.Values { return history.Fields(new(s.Retirement())) }))
}

func (s *Subjects) formatLevel(*remoting.Request) []history.Subject {
	return s.ofBrokerGroup(history.Comparing(func() history.Values {
		return history.Values{"format level": strconv.Itoa(int(s.Level()))}
	}))
}

// settings compares the masked configuration. A secret counts as changed if the request has a value for it.
func (s *Subjects) settings(r *remoting.Request) []history.Subject {
	read := func() history.Values {
		text, _ := s.Settings()
		list, _ := conf.ParseProperties(text) // The broker has written it.
		values := history.Values{}
		for _, p := range list {
			values[p.Key] = p.Value
		}
		delete(values, conf.AwaitsRestartKey) // It is no setting.
		return values
	}
	return s.ofBrokerGroup(func() history.Outcome {
		before := read()
		return func(succeeded bool) (history.Values, history.Values) {
			after := read()
			requested, _ := conf.ParseProperties(r.Body)
			for _, p := range requested {
				if succeeded && after[p.Key] == conf.Mask && p.Value != conf.Mask {
					after[p.Key] = history.Secret("")
				}
			}
			return before, after
		}
	})
}

package rpc

import (
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// permission says who may send a request. The zero value refuses every caller.
type permission struct {
	auth.Needs
	// role replaces Needs for requests that rules alone do not decide. It applies even while access
	// control is off.
	role func(*Guard, auth.Caller) error
	// check replaces Needs for requests whose needs are not a list of resources.
	check func(*Guard, *remoting.Request, auth.Caller) error
	// peer admits another server of the cluster without a user.
	peer func(*Guard, *remoting.Request) bool
	// stored checks the message that the request names by its offset, or those that it brings.
	stored func(*Guard, *remoting.Request, auth.Caller) error
	// lasting is set if the effect outlives the handler. A revocation then closes the connection.
	lasting bool
	// audited is set for administrative changes. Their routes need an entry in descriptions.
	audited bool
	// creates is set if the request creates those of its topics and groups that are missing.
	creates bool
}

// Permissions of producers and consumers.
var (
	pubMessage     = permission{Needs: auth.SendNeeds, stored: (*Guard).checkLMQs}
	pubReply       = permission{check: (*Guard).checkReply}
	pubTopic       = permission{Needs: auth.OnTopic(auth.Pub)}
	pubTransaction = permission{Needs: auth.Needs{Actions: auth.Pub}, stored: (*Guard).checkTransaction}
	subQueue       = permission{Needs: auth.ConsumeNeeds, lasting: true}
	subReceipt     = permission{Needs: auth.AckNeeds}
	subReceipts    = permission{Needs: auth.BatchAckNeeds}
	subHeartbeat   = permission{Needs: auth.HeartbeatNeeds, lasting: true}
	subGroups      = permission{Needs: auth.HeartbeatNeeds}
	subUnregister  = permission{Needs: auth.UnregisterNeeds}
	subLite        = permission{Needs: auth.LiteSubscriptionNeeds, lasting: true}
	subLocks       = permission{Needs: auth.LockNeeds}
	subAssignment  = permission{Needs: auth.AssignmentNeeds}
	subConfig      = permission{Needs: auth.CheckConfigNeeds}
	subRetry       = permission{Needs: auth.OnGroups(auth.Sub, "group"), stored: (*Guard).checkSendBack}
	subStored      = permission{Needs: auth.OnGroups(auth.Sub, "consumerGroup"), stored: (*Guard).checkDirect}
	commitOffset   = permission{Needs: auth.OnTopic(auth.Sub|auth.Update, "consumerGroup")}
	readProgress   = permission{Needs: auth.OnGroups(auth.Sub|auth.Get, "consumerGroup")}
	readTopic      = permission{Needs: auth.OnTopic(auth.Sub | auth.Get)}
	readStored     = permission{Needs: auth.Needs{Actions: auth.Sub | auth.Get}, stored: (*Guard).checkView}
	describeTopic  = permission{Needs: auth.OnTopic(auth.Describe)}
)

// Permissions to inspect.
var (
	// As on Apache RocketMQ, monitors need no rule for these. The handlers omit what others own.
	anyUser = permission{check: func(*Guard, *remoting.Request, auth.Caller) error { return nil }}

	readGroup     = permission{Needs: auth.OnGroups(auth.Sub|auth.Get, "group"), creates: true}
	getTopic      = permission{Needs: auth.OnTopic(auth.Get)}
	getParent     = permission{Needs: auth.Needs{Actions: auth.Get, Topic: []string{"parentTopic"}}}
	getGroup      = permission{Needs: auth.OnGroups(auth.Get, "group")}
	getConsumers  = permission{Needs: auth.OnGroups(auth.Get, "consumerGroup")}
	getCorrection = permission{Needs: auth.OnTopic(auth.Get, "compareGroup")}
	getUnits      = permission{Needs: with(auth.OnTopic(auth.Get), auth.InList("consumerGroup", auth.Group))}
	getStats      = permission{Needs: with(getConsumers.Needs, auth.InList("topicList", auth.Topic))}
	getPending    = permission{Needs: auth.Needs{Actions: auth.Get, More: topicInBody}}
	getReset      = permission{Needs: auth.Needs{Actions: auth.Get | auth.Update, More: auth.InBody(undoResources)}}
	getCluster    = permission{Needs: auth.Needs{Actions: auth.Get, Cluster: true}}
	listCluster   = permission{Needs: auth.Needs{Actions: auth.Get | auth.List, Cluster: true}}
	getReplica    = permission{Needs: getCluster.Needs, peer: (*Guard).isMember}
)

// Permissions to change.
var (
	createTopic   = creating(auth.OnTopic(auth.Create))
	createTopics  = creating(auth.Needs{Actions: auth.Create, More: auth.InBody(listedTopics)})
	deleteTopic   = audited(auth.OnTopic(auth.Delete))
	deleteTopics  = audited(auth.Needs{Actions: auth.Delete, More: auth.InBody(deletedTopics)})
	createGroup   = binding(auth.InBody(configuredGroup), auth.InBody(boundParents))
	createGroups  = binding(auth.InBody(listedGroups), auth.InBody(listedParents))
	deleteGroup   = audited(auth.OnGroups(auth.Delete, "groupName"))
	deleteGroups  = audited(auth.Needs{Actions: auth.Delete, More: auth.InBody(deletedGroups)})
	unsubscribe   = audited(auth.Needs{Actions: auth.Delete, More: auth.InBody(unsubscribedGroup)})
	undoDeletion  = audited(auth.Needs{Actions: auth.Delete, More: auth.InBody(restoredResources)})
	updateGroup   = audited(auth.OnTopic(auth.Update, "group"))
	wakeGroup     = audited(auth.OnGroups(auth.Update, "group"))
	updateGroups  = audited(auth.OnGroups(auth.Update, "srcGroup", "destGroup"))
	updateMode    = audited(auth.Needs{Actions: auth.Update, More: auth.InBody(modeResources)})
	undoReset     = audited(auth.Needs{Actions: auth.Update, More: auth.InBody(undoResources)})
	anyAudited    = permission{check: anyUser.check, audited: true}
	markLetters   = audited(auth.Needs{Actions: auth.Sub | auth.Update, More: auth.InBody(markedGroup)})
	updateCluster = audited(auth.Needs{Actions: auth.Update, Cluster: true})
	updateStored  = permission{Needs: auth.OnGroups(auth.Update), stored: (*Guard).checkResume, audited: true}
	mirrorOnly    = permission{Needs: auth.Needs{Actions: auth.Create, More: mirrorGroup}}
)

// Permissions that depend on a role. See roles.go.
var (
	getUsers      = permission{role: managesUsers(auth.Get)}
	updateUsers   = permission{role: managesUsers(auth.Update), audited: true}
	superOnly     = permission{role: (*Guard).requireSuper}
	signedBySuper = permission{role: (*Guard).requireSuperSignature}
	superAudited  = permission{role: (*Guard).requireSuper, audited: true}
	memberOrSuper = permission{role: (*Guard).requireMaster, peer: (*Guard).isMember}
	peerOnly      = permission{role: (*Guard).requireServer, peer: (*Guard).isMember}
	replicaOnly   = permission{role: (*Guard).requireReplica, peer: (*Guard).mayFindReplicationPort}
	// The handler checks the proof, which can be in the body.
	ownProof       = permission{peer: func(*Guard, *remoting.Request) bool { return true }}
	settingsPeer   = permission{role: (*Guard).requireReplica, peer: (*Guard).isMember}
	controllerOnly = permission{role: (*Guard).requireServer, peer: (*Guard).isController}
)

func audited(n auth.Needs) permission { return permission{Needs: n, audited: true} }

func creating(n auth.Needs) permission { return permission{Needs: n, audited: true, creates: true} }

// binding is the permission to create groups. A group that is bound to a parent shows the names of its
// lite topics and can keep them from expiring, so the caller needs a right on the parent too.
func binding(groups, parents func(*remoting.Command) ([]auth.Resource, error)) permission {
	p := creating(auth.Needs{Actions: auth.Create, More: groups})
	p.stored = func(g *Guard, r *remoting.Request, caller auth.Caller) error {
		list, err := parents(&r.Command)
		for i := 0; err == nil && i < len(list); i++ {
			err = g.Access.Authorize(&caller, list[i], auth.Sub|auth.Create)
		}
		return err
	}
	return p
}

func with(n auth.Needs, more func(*remoting.Command) ([]auth.Resource, error)) auth.Needs {
	n.More = more
	return n
}

func mirrorGroup(*remoting.Command) ([]auth.Resource, error) {
	return []auth.Resource{auth.Group(adminext.MirrorGroup)}, nil
}

// topicInBody reads a body that is the name of a topic.
func topicInBody(c *remoting.Command) ([]auth.Resource, error) {
	if len(c.Body) == 0 {
		return nil, code.New(code.InvalidParameter, "the request names no topic")
	}
	return []auth.Resource{auth.Topic(string(c.Body))}, nil
}

func listedTopics(b *body.CreateTopicListRequestBody) (list []auth.Resource) {
	for _, t := range b.TopicConfigList {
		list = append(list, auth.Topic(t.TopicName))
	}
	return list
}

func configuredGroup(g *body.SubscriptionGroupConfig) []auth.Resource {
	return []auth.Resource{auth.Group(g.GroupName)}
}

func listedGroups(b *body.SubscriptionGroupList) (list []auth.Resource) {
	for _, g := range b.GroupConfigList {
		list = append(list, auth.Group(g.GroupName))
	}
	return list
}

func boundParents(g *body.SubscriptionGroupConfig) (list []auth.Resource) {
	for _, parent := range meta.RequestedParents(g) {
		list = append(list, auth.Topic(parent))
	}
	return list
}

func listedParents(b *body.SubscriptionGroupList) (list []auth.Resource) {
	for i := range b.GroupConfigList {
		list = append(list, boundParents(&b.GroupConfigList[i])...)
	}
	return list
}

func deletedTopics(b *body.TopicList) (list []auth.Resource) {
	for _, name := range b.TopicList {
		list = append(list, auth.Topic(name))
	}
	return list
}

func deletedGroups(b *groupDeletion) (list []auth.Resource) {
	for _, name := range b.Names {
		list = append(list, auth.Group(name))
	}
	return list
}

func modeResources(b *body.SetMessageRequestModeRequestBody) []auth.Resource {
	return []auth.Resource{auth.Topic(b.Topic), auth.Group(b.ConsumerGroup)}
}

// isForUsers reports whether a caller outside the cluster may send a request at all. The route's
// permission then decides which users may.
func isForUsers(c code.Request) bool {
	switch c {
	case code.ExchangeBrokerHAInfo, code.NotifyBrokerRoleChanged, code.NotifyMinBrokerIDChange,
		code.HandOver, code.FetchActingProgress, code.FetchLogTail, code.TakeHandover, code.ExchangeDefinitions,
		code.FetchDedupWindow, code.SyncGroupSettings, code.GetReplicaSettings, code.GetReplicaTime,
		code.ReportReadings:
		return false
	}
	return true
}

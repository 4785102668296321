package tenants

import (
	"fmt"
	"math/bits"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// drawer draws one request.
type drawer struct {
	t      *rapid.T
	team   *firstTeam
	serial int64
	style  *style
	// scene gives the ordinary value of each role, and foreign describes a message of the other team.
	scene, foreign facts
}

// drawWith returns what f draws. The seed of the search and the serial number fix its choices.
func (team *firstTeam) drawWith(serial int64, f func(*drawer) *request) *request {
	return rapid.Custom(func(t *rapid.T) *request {
		return f(&drawer{t: t, team: team, serial: serial})
	}).Example(*seedFlag<<32 + int(serial))
}

var coin = rapid.Bool()

// below draws evenly, from single bits. The numbers of rapid are mostly small, so they would seldom reach the
// end of a table.
func (d *drawer) below(n int) (drawn int) {
	for range bits.Len(uint(n)) + 3 {
		if drawn *= 2; coin.Draw(d.t, "") {
			drawn++
		}
	}
	return drawn % n
}

func (d *drawer) oneIn(n int) bool { return d.below(n) == 0 }

func pick[T any](d *drawer, list ...T) T { return list[d.below(len(list))] }

// doorShares has the percentage of the requests at each door. A page of the console costs many requests.
var doorShares = []struct {
	door    door
	percent int
}{
	{atMaster, 27}, {atFollower, 23}, {atProxy, 20}, {atGRPC, 12}, {atKeeper, 8}, {atSecondGroup, 5}, {atNames, 4},
	{atConsole, 1},
}

func (team *firstTeam) draw(serial int64) *request {
	return team.drawWith(serial, func(d *drawer) *request {
		at := d.door()
		user := pick(d, ordinaryUser, ordinaryUser, branchUser)
		if d.oneIn(8) || at == atConsole && d.oneIn(2) {
			user = pick(d, senderUser, senderUser, insideUser, insideUser, idleUser, "")
		}
		k := d.kindAt(at)
		d.setScene(k, at, d.styleFor(k))
		isOwn := d.mixScene(user)
		r := d.ordinary(k, at, user)
		deviations := pick(d, 0, 0, 1, 1, 1, 2, 2, 3)
		for range deviations {
			d.deviate(r)
		}
		r.isOrdinary = isOwn && deviations == 0
		team.keepTwin(r)
		return r
	})
}

func (d *drawer) door() door {
	rest := d.below(100)
	for _, share := range doorShares {
		if rest -= share.percent; rest < 0 {
			return share.door
		}
	}
	return atMaster
}

func (d *drawer) kindAt(at door) *kind {
	all := d.team.tables
	switch {
	case at == atGRPC:
		return pick(d, all.methods...)
	case at == atConsole:
		return pick(d, all.pages...)
	case d.oneIn(5):
		return pick(d, all.requests...)
	case at == atProxy:
		return pick(d, all.ofProxies...)
	case at == atNames:
		return pick(d, all.ofNames...)
	}
	return pick(d, all.ofClients...)
}

func (d *drawer) styleFor(k *kind) *style {
	if isLite := strings.Contains(strings.ToLower(k.name), "lite"); isLite && !d.oneIn(3) {
		return styleNamed("lite")
	}
	return &styles[d.below(len(styles))]
}

// setScene chooses the first team's own names for a request, and often one of its own messages.
func (d *drawer) setScene(k *kind, at door, s *style) {
	now := time.Now().UnixMilli()
	d.style, d.foreign = s, d.team.foreign.draw(d, k)
	d.scene = facts{
		topicName: firstTopic + s.suffix, groupName: firstGroup + s.groupSuffix(), clientID: firstClient,
		producerGroup: firstGroup, brokerName: mainGroup, lightQueue: rocketmq.LMQPrefix + firstTopic,
		messageID: fmt.Sprintf("AD5%029X", d.serial), messageBody: bodyPrefix + strconv.FormatInt(d.serial, 10),
		messageKey: "key", userName: ordinaryUser, subject: "User:" + ordinaryUser, isBatch: "false",
		address: d.team.cluster.addr(hosts[0], deadEndPort), moment: strconv.FormatInt(now, 10),
	}.with(s.facts)
	if s.topicType == "DELAY" {
		d.scene[dueTime] = strconv.FormatInt(now+2000, 10)
	}
	if s.groupSuffix() == "" {
		d.scene[groupName] = pick(d, firstGroup, firstGroup, twinGroup, twinGroup, spareGroup)
	}
	if s.suffix == staticSuffix {
		d.scene[queueID] = pick(d, "0", "1")
	}
	if at == atSecondGroup {
		d.scene[brokerName] = secondGroup
	}
	needs := auth.NeedsOf(k.code)
	switch {
	case needs.Actions&(auth.Create|auth.Delete) != 0 && !d.oneIn(8):
		d.scene[topicName], d.scene[groupName] = spareTopic, spareGroup
	case k.isSend() || needs.Lasting || d.style.topicType == "LITE" && d.oneIn(2):
	case k.has(receiptHandle) || k.has(popTime) || d.oneIn(4):
		d.scene = d.scene.with(d.team.received.draw(d, k))
	case !d.oneIn(4):
		d.scene = d.scene.with(d.team.sent.draw(d, k))
	}
}

// locators are the roles that say where a message is, and not whose it is.
var locators = []role{
	position, queueOffset, queueID, brokerName, messageID, receiptHandle, recallHandle, popTime, producerGroup,
}

// mixScene often gives the scene parts of a message of the other team. It reports whether the scene is unchanged.
func (d *drawer) mixScene(user string) (isOwn bool) {
	if user == senderUser {
		d.scene[topicName] = sharedTopic
	}
	var taken []role
	switch n := d.below(12); {
	case n == 0 || user == insideUser:
		d.scene = d.scene.with(d.foreign)
		return false
	case n == 1:
		taken = []role{pick(d, topicName, groupName, clientID)}
	case n == 2:
		taken = []role{clientID, producerGroup}
	case n > 4:
		return user == ordinaryUser
	}
	for _, r := range append(taken, locators...) {
		if d.foreign[r] != "" {
			d.scene[r] = d.foreign[r]
		}
	}
	return false
}

// ordinary returns the request that a client would send in the scene.
func (d *drawer) ordinary(k *kind, at door, user string) *request {
	r := &request{serial: d.serial, kind: k, door: at, user: user, isBinary: d.oneIn(2)}
	d.completeScene(r)
	if at == atGRPC {
		r.head = d.valueOf(metadataShape)
	} else {
		r.head = d.valueOf(k.head)
	}
	// A request with a header of its own seldom has a text as its body.
	needsBody := len(k.bodies) > 0 && (k.bodies[0] != textShapes[0] || len(k.head.fields) <= 1)
	if needsBody || len(k.bodies) > 0 && d.oneIn(8) {
		r.body = d.valueOf(pick(d, k.bodies...))
	}
	if r.isSend() && d.style.isRetry() {
		for _, item := range r.head.items {
			if item.role == topicName {
				item.text = message.RetryPrefix + d.scene[groupName]
			}
		}
	}
	r.scene = d.scene
	return r
}

var metadataShape = &shape{form: asObject, fields: []*shape{{name: "x-mq-client-id", role: clientID}}}

// completeScene adds the values that follow from others, in the form of the request's protocol.
func (d *drawer) completeScene(r *request) {
	s := &d.scene
	s[transactionID] = s[messageID]
	if r.door == atGRPC {
		s[transactionID] = s[position] + ":" + s[queueOffset] + ":" + s[brokerName]
	}
	if offset, err := strconv.ParseInt(s[position], 10, 64); err == nil && d.oneIn(4) {
		master := netip.MustParseAddrPort(d.team.cluster.addrOf(atMaster))
		s[messageID] = string(message.AppendID(nil, master, offset))
	}
	if r.isSend() && s[sysFlag] == "" {
		s[sysFlag] = "0"
	}
	if r.isSend() && len(r.kind.bodies) > 0 && r.kind.bodies[0] == batchShape {
		s[isBatch] = "true"
	}
}

func (d *drawer) valueOf(s *shape) *value {
	v := &value{shape: s}
	switch s.form {
	case asObject:
		d.fillObject(v)
	case asList, asTable, asBatch:
		for range pick(d, 1, 1, 1, 2) {
			for _, f := range s.fields {
				v.items = append(v.items, d.valueOf(f))
			}
		}
	case asProperties:
		v.items = append(v.items, d.property(message.PropUniqueKey, ""))
		for i := 0; i < len(d.style.properties); i += 2 {
			v.items = append(v.items, d.property(d.style.properties[i], d.style.properties[i+1]))
		}
	default:
		v.text = d.ordinaryText(s)
	}
	return v
}

func (d *drawer) fillObject(v *value) {
	chosen := map[string]*shape{}
	seen := map[string]int{}
	for _, f := range v.fields {
		if seen[f.oneOf]++; f.oneOf != "" && d.oneIn(seen[f.oneOf]) {
			chosen[f.oneOf] = f
		}
	}
	for _, f := range v.fields {
		isKnown := f.form >= asObject || d.scene[f.role] != "" || len(usualValues[f.role]) > 0 || len(f.choices) > 0
		isLeftOut := f.optional && !isKnown && (f.role != noRole || !d.oneIn(6))
		if !isLeftOut && (f.oneOf == "" || chosen[f.oneOf] == f) {
			v.items = append(v.items, d.valueOf(f))
		}
	}
}

// property draws the value of a message's property by its name, unless text gives it.
func (d *drawer) property(name, text string) *value {
	v := &value{shape: untyped(name), text: text}
	if text == "" {
		v.text = d.ordinaryText(v.shape)
	}
	if v.text == "" {
		v.text = pick(d, "1", "true")
	}
	return v
}

func (d *drawer) ordinaryText(s *shape) string {
	switch {
	case s.role != noRole && d.scene[s.role] != "":
		return d.scene[s.role]
	case len(s.choices) > 0:
		return pick(d, s.choices...)
	case len(usualValues[s.role]) > 0:
		return pick(d, usualValues[s.role]...)
	case s.form == asBool:
		return pick(d, "false", "false", "true")
	case s.form != asText:
		return pick(d, "0", "0", "1")
	case s.role == noRole:
		return pick(d, "", "a", "1")
	}
	return ""
}

// keepTwin makes a deletion of twinGroup one of spareGroup, until the team may delete it. The other team then takes
// the name of its retry topic, so it cannot be created again.
func (team *firstTeam) keepTwin(r *request) {
	isDeletion := auth.NeedsOf(r.kind.code).Actions&auth.Delete != 0 || strings.HasSuffix(r.kind.name, "/delete")
	if !isDeletion || team.mayDeleteTwin.Load() {
		return
	}
	for _, v := range r.parts() {
		v.text = strings.ReplaceAll(v.text, twinGroup, spareGroup)
	}
}

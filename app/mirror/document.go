package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// documentType and documentVersion mark the subscription that holds a document.
	documentType    = "CASTOR_MIRROR"
	documentVersion = 1

	// A token is idLength characters of rand.Text. Its number has 5 bits each, and tokenMark.
	tokenAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	tokenMark     = 1 << (5 * idLength)
)

var errDocumentDropped = errors.New("the broker cannot store the mirror's state; " +
	"one side must be Castor, or Apache RocketMQ 5.1 or later")

// document is what the mirror keeps in the configuration of a consumer group. Both kinds of broker
// write that atomically, replicate it and never expire it. Before 5.1, Java's
// SubscriptionGroupConfig has no field for text, so such a group holds a token in a numeric field.
type document struct {
	text  string // JSON.
	token string
}

func newToken() string { return rand.Text()[:idLength] }

func numberOf(token string) int64 {
	number := int64(1)
	for _, r := range token {
		number = number<<5 | int64(strings.IndexRune(tokenAlphabet, r))
	}
	return number
}

// tokenOf returns "" if number is not a token.
func tokenOf(number int64) (token string) {
	if number/tokenMark != 1 {
		return ""
	}
	for ; number > 1; number >>= 5 {
		token = string(tokenAlphabet[number&31]) + token
	}
	return token
}

// decode leaves v unchanged if the document has no text.
func (d document) decode(group string, v any) error {
	if d.text == "" {
		return nil
	}
	if err := json.Unmarshal([]byte(d.text), v); err != nil {
		return fmt.Errorf("cannot load what the mirror has saved: the consumer group %s has malformed mirror state: %w",
			group, err)
	}
	return nil
}

// readDocument returns an empty document if the group has none or does not exist.
func (c *cluster) readDocument(ctx context.Context, addr, group string) (d document, _ error) {
	var config body.SubscriptionGroupConfig
	h := &header.GetSubscriptionGroupConfigRequest{Group: group}
	err := c.callJSON(ctx, addr, code.GetSubscriptionGroupConfig, h, nil, &config)
	// Apache RocketMQ 4 lacks the request, and up to 5.2 a missing group looks like any failure.
	if rc := adminclient.Code(err); rc == code.RequestCodeNotSupported || rc == code.SystemError {
		var all *body.SubscriptionGroupWrapper
		if all, err = c.admin.Groups(ctx, addr); err == nil {
			config = all.SubscriptionGroupTable[group]
		}
	}
	d.token = tokenOf(config.WhichBrokerWhenConsumeSlowly)
	for _, s := range config.SubscriptionDataSet {
		if s.ExpressionType != documentType {
			continue
		}
		if s.Version != documentVersion {
			return d, fmt.Errorf("the consumer group %s has mirror state of version %d; upgrade castor",
				group, s.Version)
		}
		d.text = s.Expression
	}
	return d, ignoring(err, code.SubscriptionGroupNotExist)
}

func (c *cluster) writeDocument(ctx context.Context, addr, group, topic string, d document) error {
	var config body.SubscriptionGroupConfig
	config.SetDefaults()
	config.GroupName = group
	if d.token != "" {
		config.WhichBrokerWhenConsumeSlowly = numberOf(d.token) // The mirror ignores this advice.
	} else {
		config.SubscriptionDataSet = []body.SimpleSubscriptionData{
			{Topic: topic, ExpressionType: documentType, Version: documentVersion, Expression: d.text},
		}
	}
	return c.admin.PutGroup(ctx, addr, &config)
}

// createDocument stores a group's first text. It returns errDocumentDropped if that is not kept.
func (c *cluster) createDocument(ctx context.Context, addr, group, topic, text string) error {
	if err := c.writeDocument(ctx, addr, group, topic, document{text: text}); err != nil {
		return err
	}
	d, err := c.readDocument(ctx, addr, group)
	if err == nil && d.text == "" {
		return errDocumentDropped
	}
	return err
}

// shardStore holds the documents of a shard on its broker group. Where that cannot store text, the
// document's group has a token, which names a group with the text on some broker of the target.
type shardStore struct {
	source, target *cluster
	broker, topic  string
	targetCluster  string // The brokerClusterName for new groups at the target, or empty.
}

// place is a consumer group on a broker group.
type place struct {
	on            *cluster
	broker, group string
}

func (p place) read(ctx context.Context) (d document, _ error) {
	err := p.on.onMaster(p.broker, func(addr string) (err error) {
		d, err = p.on.readDocument(ctx, addr, p.group)
		return err
	})
	return d, err
}

// locate returns the place that has the text of a group's document, if there is any text.
func (s shardStore) locate(ctx context.Context, group string) (place, document, error) {
	p := place{s.source, s.broker, group}
	pointer, err := p.read(ctx)
	if err != nil || pointer.token == "" {
		return p, pointer, err
	}
	var failure error
	for _, name := range s.target.names("") {
		p = place{s.target, name, progressGroup(pointer.token, s.topic)}
		d, err := p.read(ctx)
		if err == nil && d.text != "" {
			return p, d, nil
		}
		failure = cmp.Or(failure, err)
	}
	missing := fmt.Errorf("the target lacks the mirror's state in group %s; "+
		"bring its broker back, or at the source delete %s to start over", p.group, progressGroup(s.target.id, s.topic))
	return p, document{}, cmp.Or(failure, missing)
}

func (s shardStore) load(ctx context.Context, group string) (part statePart, _ error) {
	_, d, err := s.locate(ctx, group)
	if err == nil {
		err = d.decode(group, &part)
	}
	return part, err
}

func (s shardStore) save(ctx context.Context, group string, part statePart) error {
	text, err := json.Marshal(part)
	if err != nil {
		return err
	}
	p, previous, err := s.locate(ctx, group)
	if err != nil {
		return err
	}
	return p.on.onMaster(p.broker, func(addr string) error {
		if previous.text != "" {
			return p.on.writeDocument(ctx, addr, p.group, s.topic, document{text: string(text)})
		}
		err := p.on.createDocument(ctx, addr, group, s.topic, string(text))
		if !errors.Is(err, errDocumentDropped) {
			return err
		}
		token := newToken()
		if err := s.createAtTarget(ctx, progressGroup(token, s.topic), string(text)); err != nil {
			return err
		}
		return p.on.writeDocument(ctx, addr, group, s.topic, document{token: token})
	})
}

func (s shardStore) createAtTarget(ctx context.Context, group, text string) error {
	err := errNoMaster
	for _, name := range s.target.names(s.targetCluster) {
		err = s.target.onMaster(name, func(addr string) error {
			// The id shows what the broker can store. Each trial would leave a group behind.
			if id, err := s.target.readDocument(ctx, addr, identityGroup); err != nil || id.token != "" {
				return cmp.Or(err, errDocumentDropped)
			}
			return s.target.createDocument(ctx, addr, group, s.topic, text)
		})
		if err == nil {
			break
		}
	}
	return err
}

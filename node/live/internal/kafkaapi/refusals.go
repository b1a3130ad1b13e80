package kafkaapi

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

// This file records the errors that end a client. Most responses have no room for a message, and libraries often
// show only the code.

// endsConsumer reports whether clients give up after a code, or get it again until somebody acts.
func endsConsumer(code kafka.Code) bool {
	switch code {
	case kafka.GroupAuthorizationFailed, kafka.TopicAuthorizationFailed, kafka.InvalidGroupID, kafka.GroupIDNotFound,
		kafka.InvalidSessionTimeout, kafka.InconsistentGroupProtocol, kafka.GroupMaxSizeReached, kafka.FencedInstanceID,
		kafka.UnreleasedInstanceID, kafka.UnsupportedAssignor, kafka.InvalidRegularExpression, kafka.InvalidRequest,
		kafka.UnsupportedVersion, kafka.ShareSessionLimitReached:
		return true
	}
	return false
}

func (r *request) clientInfo() call.ClientInfo {
	return call.ClientInfo{Address: r.conn.socket.RemoteAddr().String(), Version: clientinfo.Clean("kafka " + r.clientID)}
}

func (r *request) isOfShareConsumer() bool {
	key := r.header.key
	return key == kmsg.ShareGroupHeartbeat || key == kmsg.ShareFetch || key == kmsg.ShareAcknowledge
}

// noteGroupError records an error, which may be nil, if it ends a member of a group. topics are those of the request.
func (r *request) noteGroupError(group string, topics []string, err *kafka.Error) {
	if err == nil || !endsConsumer(err.Code) {
		return
	}
	c := services.RefusalCause{Reason: err.Message, Group: group, AboutGroup: true}
	if err.Code == kafka.TopicAuthorizationFailed {
		// Readers may see the reason only if they may see its topic.
		isNamed := func(topic string) bool { return strings.HasSuffix(denialOf(err), strconv.Quote(topic)) }
		if i := slices.IndexFunc(topics, isNamed); i >= 0 {
			c.Topic, c.AboutGroup = topics[i], false
		} else {
			c.Reason = "the principal lacks a permission on one of its topics"
		}
	} else if len(topics) > 0 {
		c.Topic = topics[0]
	}
	r.server.node.RecordRefusal(r.ctx, c, r.isOfShareConsumer(), r.clientInfo())
}

// denialOf returns the message of a denial without the hints that can follow it.
func denialOf(err *kafka.Error) string {
	denial, _, _ := strings.Cut(err.Message, "; ")
	return denial
}

// noteTopicError records an error if it keeps a share consumer from a topic until somebody acts.
func (r *request) noteTopicError(group, topic string, err *model.Error) {
	isAboutGroup := err.Field == "group" || err.Reason == call.ReasonInconsistentProtocol
	if isAboutGroup || isUnusable(err) || err.Code == model.PermissionDenied {
		c := services.RefusalCause{Reason: err.Message, Group: group, Topic: topic, AboutGroup: isAboutGroup}
		r.server.node.RecordRefusal(r.ctx, c, true, r.clientInfo())
	}
}

// checkShareTopics returns why a member can never consume one of the topics that its heartbeat names. It changes
// nothing, so that a refused member leaves neither a group nor a subscription on its other topics.
func (r *request) checkShareTopics(c *call.ConsumerHeartbeat) *kafka.Error {
	if len(c.Topics) == 0 || c.Leaves() {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.checkedAs(kmsg.ShareFetch).ctx, shareCallTimeout)
	defer cancel()
	found := make([]*kafka.Error, len(c.Topics))
	parallel(len(c.Topics), func(i int) {
		_, err := submit[*call.ShareBinding](ctx, r, &call.BindShareGroup{GroupRef: c.GroupRef, Topic: c.Topics[i]}, 0)
		if err != nil && isUnusable(err) {
			r.noteTopicError(c.Group, c.Topics[i], err)
			found[i] = &kafka.Error{Code: kafka.InvalidRequest, Message: err.Message}
		}
	})
	return cmp.Or(found...)
}

// noteTransactions connects the text that clients show for errTransactions with its cause.
func (r *request) noteTransactions() {
	client := r.clientInfo()
	if login := access.SessionOf(r.ctx); login != nil {
		client.Principal = login.Principal
	}
	r.server.node.Refusals.Record("refused a transactional producer",
		services.RefusalCause{Reason: errTransactions.Message + ` (clients report "Transactional Id authorization failed", ` +
			"although no permission is missing)"}, client)
}

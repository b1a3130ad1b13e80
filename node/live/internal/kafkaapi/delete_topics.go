package kafkaapi

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

func (r *request) deleteTopics(req *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse) {
	type target struct {
		name    string
		hasName bool
		id      uuid
	}
	var targets []target // distinct
	mentions := map[target]int{}
	add := func(t target) {
		mentions[t]++
		if mentions[t] == 1 {
			targets = append(targets, t)
		}
	}
	for _, name := range req.TopicNames {
		add(target{name: name, hasName: true})
	}
	for _, t := range req.Topics {
		add(target{name: *cmp.Or(t.Topic, new("")), hasName: t.Topic != nil, id: t.TopicID})
	}
	resp.Topics = make([]kmsg.DeleteTopicsResponseTopic, len(targets))
	parallel(len(targets), func(i int) {
		t, out := targets[i], &resp.Topics[i]
		out.TopicID = t.id
		if t.hasName {
			out.Topic = &t.name
		}
		var err *kafka.Error
		switch hasID := t.id != (uuid{}); {
		case hasID == t.hasName:
			err = kafka.Errorf(kafka.InvalidRequest, "give either the topic's name or its ID")
		case mentions[t] > 1:
			err = kafka.Errorf(kafka.InvalidRequest, "the topic is repeated")
		case hasID:
			err = r.deleteByID(out)
		default:
			err = r.deleteByName(out)
		}
		if err != nil {
			err = &kafka.Error{Code: err.Code, Message: errtext.WithoutForceAdvice(err.Message)}
		}
		out.ErrorCode, out.ErrorMessage = r.fail(err)
	})
}

// deleteByName keeps a missing name out of the metadata log, which one request could otherwise fill.
func (r *request) deleteByName(out *kmsg.DeleteTopicsResponseTopic) *kafka.Error {
	name := *out.Topic
	topic, err := r.lookup(name)
	isMissing := err != nil && (err.Code == model.NotFound || err.Code == model.InvalidArgument)
	if isMissing {
		denied := r.apply(name, nil, true)
		return cmp.Or(denied, kafka.Errorf(kafka.UnknownTopicOrPartition, "%s", err.Message))
	}
	// After any other failure of the lookup, the deletion gives the right error and audit record.
	if err := r.change(&call.DeleteTopic{Name: name}); err != nil {
		return adminError(err)
	}
	if topic != nil {
		out.TopicID = r.uuidOf(topic.ID)
	}
	return nil
}

func (r *request) deleteByID(out *kmsg.DeleteTopicsResponseTopic) *kafka.Error {
	routing, err := submit[*call.GetRoutingResult](r.ctx, r,
		&call.GetRouting{TopicIDs: []model.TopicID{r.topicIDOf(out.TopicID)}}, 0)
	switch {
	case err != nil:
		return adminError(err)
	case !routing.Current:
		return adminError(errNoQuorum)
	case len(routing.Topics) == 0:
		return kafka.Errorf(kafka.UnknownTopicID, "%s", errUnknownTopicID.Message)
	}
	topic := routing.Topics[0]
	out.Topic = &topic.Name
	err = r.change(&call.DeleteTopic{Name: topic.Name, TopicID: topic.ID})
	if err != nil && err.Code == model.NotFound {
		return kafka.Errorf(kafka.UnknownTopicID, "%s", err.Message)
	}
	return adminError(err)
}

package pusher

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/push"
)

// nativeBody is the JSON form of the API's PushMessage.
type nativeBody struct {
	Subscription string            `json:"subscription"`
	Partition    uint32            `json:"partition"`
	Offset       uint64            `json:"offset,string"`
	AppendTime   time.Time         `json:"appendTime"`
	Attempt      uint32            `json:"attempt"`
	Key          []byte            `json:"key,omitempty"`
	Payload      []byte            `json:"payload,omitempty"`
	Attributes   map[string]string `json:"attributes,omitempty"`
	EventTime    time.Time         `json:"eventTime,omitzero"`
}

// googleBody is Google's envelope, which has the ID and time in two spellings.
type googleBody struct {
	Message struct {
		Attributes       map[string]string `json:"attributes,omitempty"`
		Data             []byte            `json:"data,omitempty"`
		MessageID        string            `json:"messageId"`
		SnakeMessageID   string            `json:"message_id"`
		OrderingKey      string            `json:"orderingKey,omitempty"`
		PublishTime      time.Time         `json:"publishTime"`
		SnakePublishTime time.Time         `json:"publish_time"`
	} `json:"message"`
	Subscription    string `json:"subscription"`
	DeliveryAttempt uint32 `json:"deliveryAttempt,omitempty"`
}

// encode returns a request's body and sets the headers that belong to its format.
func encode(sub *model.Subscription, m *push.Message, header http.Header) []byte {
	var body any
	payloadType := cmp.Or(sub.Settings.PushContentType, "application/octet-stream")
	switch sub.Settings.Push.Format {
	case model.PushPubSubMetadata:
		header.Set("Content-Type", payloadType)
		setMetadata(newGoogleBody(sub, m), header)
		return m.Payload
	case model.PushRaw:
		header.Set("Content-Type", payloadType)
		return m.Payload
	case model.PushPubSub:
		body = newGoogleBody(sub, m)
	default:
		body = nativeBody{sub.Ref(), uint32(m.Partition), uint64(m.Offset), timeOf(m.AppendTime), m.Attempt,
			m.Key, m.Payload, attributeMap(m.Attributes), timeOf(m.EventTime)}
	}
	header.Set("Content-Type", "application/json")
	encoded, _ := json.Marshal(body) // cannot fail: every model.Wall has a year of four digits
	return encoded
}

func newGoogleBody(sub *model.Subscription, m *push.Message) *googleBody {
	body := &googleBody{Subscription: sub.Alias}
	if sub.Alias == "" {
		body.Subscription = sub.Ref()
	}
	if sub.Settings.MaxAttempts > 0 {
		body.DeliveryAttempt = m.Attempt
	}
	out := &body.Message
	out.Attributes, out.Data = attributeMap(deadletter.WithGoogleAttributes(m.Attributes)), m.Payload
	out.MessageID, out.OrderingKey = model.MessageID(m.Partition, m.Offset), string(m.Key)
	out.PublishTime = timeOf(m.AppendTime).Truncate(time.Microsecond) // as in a pull
	out.SnakeMessageID, out.SnakePublishTime = out.MessageID, out.PublishTime
	return body
}

// A publisher must not control framing, routing, credentials or signatures through attributes.
var (
	reservedHeaders = strings.Fields(`accept-encoding authorization connection content-length cookie expect forwarded
		host http2-settings keep-alive te trailer transfer-encoding upgrade user-agent via x-real-ip`)
	reservedPrefixes = strings.Fields(`proxy- webhook- x-forwarded- x-goog- x-http-method x-method- x-original-
		x-rewrite-`)
)

// setMetadata omits the attributes that cannot be headers. It also omits a Kafka record's long key and encoded
// headers, for which every server would refuse the request.
func setMetadata(body *googleBody, header http.Header) {
	set := func(name, value string) {
		if httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value) {
			header.Set(name, value)
		}
	}
	m := &body.Message
	for name, value := range m.Attributes {
		plain := strings.ReplaceAll(strings.ToLower(name), "_", "-") // some servers treat both alike
		if !kafka.IsExtrasPart(name) && !slices.Contains(reservedHeaders, plain) &&
			!slices.ContainsFunc(reservedPrefixes, func(prefix string) bool { return strings.HasPrefix(plain, prefix) }) {
			set(name, value)
		}
	}
	set("X-Goog-Pubsub-Subscription-Name", body.Subscription)
	set("X-Goog-Pubsub-Message-Id", m.MessageID)
	set("X-Goog-Pubsub-Publish-Time", m.PublishTime.Format(time.RFC3339Nano))
	if m.OrderingKey != "" && len(m.OrderingKey) <= model.MaxKeyBytes {
		set("X-Goog-Pubsub-Ordering-Key", m.OrderingKey)
	}
	if body.DeliveryAttempt > 0 {
		set("X-Goog-Pubsub-Delivery-Attempt", strconv.FormatUint(uint64(body.DeliveryAttempt), 10))
	}
}

func timeOf(t model.Wall) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(t)).UTC()
}

func attributeMap(attributes []batch.Attribute) map[string]string {
	out := make(map[string]string, len(attributes))
	for _, a := range attributes {
		out[a.Name] = a.Value
	}
	return out
}

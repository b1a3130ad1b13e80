//go:build integration

package oracle

import (
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// client is a connection that is opened again after the broker has closed it.
type client struct {
	address string
	conn    *kafkatest.Conn
}

// call returns nil if the broker closes the connection or stays silent, and an empty response to a Produce with acks=0.
func (c *client) call(req kmsg.Request) kmsg.Response {
	if c.conn == nil {
		c.conn = &kafkatest.Conn{Conn: must(net.Dial("tcp", c.address))}
	}
	resp, err := c.exchange(req)
	if err != nil {
		c.close()
		return nil
	}
	if issued, ok := resp.(*kmsg.InitProducerIDResponse); ok && issued.ErrorCode == kerr.CoordinatorLoadInProgress.Code {
		return c.call(req) // Kafka is getting a new block of IDs
	}
	return resp
}

func (c *client) exchange(req kmsg.Request) (kmsg.Response, error) {
	produce, isProduce := req.(*kmsg.ProduceRequest)
	if !isProduce || produce.Acks != 0 {
		return c.conn.Call(req)
	}
	if _, err := c.conn.Send(req); err != nil {
		return nil, err
	}
	_, err := c.conn.Call(&kmsg.ApiVersionsRequest{}) // its response follows the write, or the connection has ended
	return req.ResponseKind(), err
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn = nil
	}
}

// await polls, because Kafka applies a change some time after its response.
func await(what string, done func() bool) {
	deadline := time.Now().Add(time.Minute)
	for pause := time.Millisecond; !done(); pause = min(2*pause, 50*time.Millisecond) {
		if time.Now().After(deadline) {
			panic("timed out waiting until " + what)
		}
		time.Sleep(pause)
	}
}

func createTopic(name string, partitions int32) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: timeoutMillis,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}}}
}

// configs returns nil if the topic does not exist.
func (c *client) configs(topic string, names ...string) (values map[string]string) {
	resp := c.call(&kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: names}}})
	for _, config := range resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if values == nil {
			values = map[string]string{}
		}
		if config.Value != nil {
			values[config.Name] = *config.Value
		}
	}
	return values
}

func topicDefaults(address string) (defaults map[string]string) {
	c := &client{address: address}
	defer c.close()
	c.call(createTopic("defaults", 1))
	await("Kafka has the topic", func() bool {
		defaults = c.configs("defaults")
		return defaults != nil
	})
	return defaults
}

// markers keeps a sequence from overwriting the marker that another one waits for.
var markers sync.Mutex

// awaitMetadata returns once Kafka's broker has applied all that its controller has done so far. The broker shows a
// batch of changes before it has finished applying them, so it takes two markers.
func (c *client) awaitMetadata() {
	for range 2 {
		marker := fmt.Sprint(time.Now().UnixMicro())
		change := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic,
			ResourceName: "defaults"}
		change.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "flush.ms", Value: &marker}}
		markers.Lock()
		c.call(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{change}})
		await("Kafka applies a change", func() bool { return c.configs("defaults", "flush.ms")["flush.ms"] == marker })
		markers.Unlock()
	}
}

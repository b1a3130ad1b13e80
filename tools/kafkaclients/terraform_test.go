//go:build integration

package kafkaclients

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// terraform sends the requests of the resources kafka_acl and kafka_topic of Terraform's provider Mongey/kafka,
// with its library and its API versions. A plan shows drift unless reading returns what was written.
type terraform struct {
	*aclBroker
	controller *sarama.Broker
}

// saramaDialer gives Sarama the connections of an aclBroker, which have TLS if needed.
type saramaDialer struct{ b *aclBroker }

func (d saramaDialer) Dial(network, address string) (net.Conn, error) {
	return d.b.dial(context.Background(), network, address)
}

func aclText(r sarama.Resource, acl sarama.Acl) string {
	return fmt.Sprintf("%+v %+v", r, acl)
}

// refresh returns the ACLs of the user terraform. The provider lists all, with one request per type of resource.
func (tf terraform) refresh() (acls []string) {
	for _, kind := range []sarama.AclResourceType{sarama.AclResourceTopic, sarama.AclResourceGroup,
		sarama.AclResourceCluster, sarama.AclResourceTransactionalID} {
		resp := must(tf.controller.DescribeAcls(&sarama.DescribeAclsRequest{Version: 1, AclFilter: sarama.AclFilter{
			ResourceType: kind, ResourcePatternTypeFilter: sarama.AclPatternAny,
			Operation: sarama.AclOperationAny, PermissionType: sarama.AclPermissionAny}}))
		tf.wantNoError(resp.Err)
		for _, found := range resp.ResourceAcls {
			for _, acl := range found.Acls {
				if acl.Principal == "User:terraform" {
					acls = append(acls, aclText(found.Resource, *acl))
				}
			}
		}
	}
	return slices.Sorted(slices.Values(acls))
}

func (tf terraform) wantNoError(code sarama.KError) {
	if code != sarama.ErrNoError {
		tf.c.t.Fatalf("%s: %v", tf.address, code)
	}
}

// awaitNoDrift waits, as the provider does after each change, because Kafka applies it in the background.
func (tf terraform) awaitNoDrift(want []string) {
	slices.Sort(want)
	for ctx := tf.c.context(); !slices.Equal(tf.refresh(), want); harness.Sleep(ctx, 20*time.Millisecond) {
		if ctx.Err() != nil {
			tf.c.t.Fatalf("%s has the ACLs %q, want %q", tf.address, tf.refresh(), want)
		}
	}
}

func (tf terraform) manageACLs() {
	resource := func(kind sarama.AclResourceType, name string, pattern sarama.AclResourcePatternType) sarama.Resource {
		return sarama.Resource{ResourceType: kind, ResourceName: name, ResourcePatternType: pattern}
	}
	var declared []*sarama.AclCreation
	var state []string
	for _, r := range []sarama.Resource{
		resource(sarama.AclResourceTopic, "*", sarama.AclPatternLiteral),
		resource(sarama.AclResourceTopic, "Logs.", sarama.AclPatternLiteral),
		resource(sarama.AclResourceTopic, "Logs.", sarama.AclPatternPrefixed),
		resource(sarama.AclResourceGroup, "a group: 1", sarama.AclPatternPrefixed),
		resource(sarama.AclResourceCluster, "kafka-cluster", sarama.AclPatternLiteral),
		resource(sarama.AclResourceTransactionalID, "*", sarama.AclPatternLiteral),
	} {
		// Each of these operations includes the next, which must not merge them.
		for _, op := range []sarama.AclOperation{sarama.AclOperationAll, sarama.AclOperationAlter,
			sarama.AclOperationDescribe} {
			acl := &sarama.AclCreation{Resource: r, Acl: sarama.Acl{Principal: "User:terraform", Host: "*",
				Operation: op, PermissionType: sarama.AclPermissionAllow}}
			resp := must(tf.controller.CreateAcls(&sarama.CreateAclsRequest{Version: 1,
				AclCreations: []*sarama.AclCreation{acl}}))
			tf.wantNoError(resp.AclCreationResponses[0].Err)
			declared = append(declared, acl)
			state = append(state, aclText(acl.Resource, acl.Acl))
		}
	}
	tf.awaitNoDrift(slices.Clone(state))
	for i, acl := range declared {
		resp := must(tf.controller.DeleteAcls(&sarama.DeleteAclsRequest{Version: 1, Filters: []*sarama.AclFilter{{
			ResourceType: acl.ResourceType, ResourceName: &acl.ResourceName, ResourcePatternTypeFilter: acl.ResourcePatternType,
			Principal: &acl.Principal, Host: &acl.Host, Operation: acl.Operation, PermissionType: acl.PermissionType}}}))
		tf.wantNoError(resp.FilterResponses[0].Err)
		tf.awaitNoDrift(slices.Clone(state[i+1:]))
	}
}

// topicConfig returns the keys that the provider does not take for defaults.
func (tf terraform) topicConfig(topic string) map[string]string {
	resp := must(tf.controller.DescribeConfigs(&sarama.DescribeConfigsRequest{Version: 1,
		Resources: []*sarama.ConfigResource{{Type: sarama.TopicResource, Name: topic}}}))
	defaults := []sarama.ConfigSource{sarama.SourceDefault, sarama.SourceStaticBroker, sarama.SourceDynamicDefaultBroker}
	config := map[string]string{}
	for _, entry := range resp.Resources[0].Configs {
		if !slices.Contains(defaults, entry.Source) {
			config[entry.Name] = entry.Value
		}
	}
	return config
}

// manageTopic creates a topic with the first configuration, and then changes it to each of the others.
func (tf terraform) manageTopic(topic string, configs ...map[string]string) {
	for i, config := range configs {
		entries := map[string]*string{}
		for key, value := range config {
			entries[key] = &value
		}
		if i == 0 {
			resp := must(tf.controller.CreateTopics(&sarama.CreateTopicsRequest{Version: 2, Timeout: time.Minute,
				TopicDetails: map[string]*sarama.TopicDetail{
					topic: {NumPartitions: 1, ReplicationFactor: 1, ConfigEntries: entries}}}))
			tf.wantNoError(resp.TopicErrors[topic].Err)
		} else {
			resp := must(tf.controller.AlterConfigs(&sarama.AlterConfigsRequest{Resources: []*sarama.AlterConfigsResource{
				{Type: sarama.TopicResource, Name: topic, ConfigEntries: entries}}}))
			tf.wantNoError(sarama.KError(resp.Resources[0].ErrorCode))
		}
		for ctx := tf.c.context(); !maps.Equal(tf.topicConfig(topic), config); harness.Sleep(ctx, 20*time.Millisecond) {
			if ctx.Err() != nil {
				tf.c.t.Fatalf("%s has the configuration %v, want %v", tf.address, tf.topicConfig(topic), config)
			}
		}
	}
}

func (b *aclBroker) tryTerraform() {
	config := sarama.NewConfig()
	config.Version = sarama.V2_7_0_0
	config.Net.Proxy.Enable, config.Net.Proxy.Dialer = true, saramaDialer{b}
	config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = true, "root", b.passwords["root"]
	client := must(sarama.NewClient([]string{b.address}, config))
	defer func() { check(b.c.t, client.Close()) }()
	tf := terraform{b, must(client.Controller())}
	tf.manageACLs()
	tf.manageTopic("terraform",
		map[string]string{"cleanup.policy": "compact", "segment.ms": "20000", "retention.ms": "86400000"},
		// These values are the defaults.
		map[string]string{"cleanup.policy": "delete", "retention.ms": "604800000", "retention.bytes": "-1"},
		map[string]string{"retention.ms": "-1", "max.message.bytes": "2000000", "min.insync.replicas": "1"},
		map[string]string{})
}

package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

// aclNeeds has the operations that Kafka requires for each request. No stored ACL allows a request without a row.
var aclNeeds = map[kmsg.Key]auth.KafkaNeeds{
	kmsg.Produce:                 {Topic: auth.KafkaWrite},
	kmsg.InitProducerID:          {Topic: auth.KafkaWrite, Cluster: auth.KafkaIdempotentWrite},
	kmsg.Fetch:                   {Topic: auth.KafkaRead},
	kmsg.ListOffsets:             {Topic: auth.KafkaDescribe},
	kmsg.Metadata:                {Topic: auth.KafkaDescribe},
	kmsg.DescribeTopicPartitions: {Topic: auth.KafkaDescribe},
	kmsg.OffsetForLeaderEpoch:    {Topic: auth.KafkaDescribe, Cluster: auth.KafkaClusterAction},

	kmsg.JoinGroup:              {Group: auth.KafkaRead},
	kmsg.SyncGroup:              {Group: auth.KafkaRead},
	kmsg.Heartbeat:              {Group: auth.KafkaRead},
	kmsg.LeaveGroup:             {Group: auth.KafkaRead},
	kmsg.ConsumerGroupHeartbeat: {Group: auth.KafkaRead, Topic: auth.KafkaDescribe},
	kmsg.OffsetCommit:           {Group: auth.KafkaRead, Topic: auth.KafkaRead},
	kmsg.OffsetFetch:            {Group: auth.KafkaDescribe, Topic: auth.KafkaDescribe},
	kmsg.OffsetDelete:           {Group: auth.KafkaDelete, Topic: auth.KafkaRead},
	kmsg.DescribeGroups:         {Group: auth.KafkaDescribe},
	kmsg.ConsumerGroupDescribe:  {Group: auth.KafkaDescribe, Topic: auth.KafkaDescribe},
	kmsg.ListGroups:             {Group: auth.KafkaDescribe, Cluster: auth.KafkaDescribe},
	kmsg.DeleteGroups:           {Group: auth.KafkaDelete},

	kmsg.ShareGroupHeartbeat:       {Group: auth.KafkaRead, Topic: auth.KafkaDescribe},
	kmsg.ShareGroupDescribe:        {Group: auth.KafkaDescribe, Topic: auth.KafkaDescribe},
	kmsg.ShareFetch:                {Group: auth.KafkaRead, Topic: auth.KafkaRead},
	kmsg.ShareAcknowledge:          {Group: auth.KafkaRead, Topic: auth.KafkaRead},
	kmsg.DescribeShareGroupOffsets: {Group: auth.KafkaDescribe, Topic: auth.KafkaDescribe},
	kmsg.AlterShareGroupOffsets:    {Group: auth.KafkaRead, Topic: auth.KafkaRead},
	kmsg.DeleteShareGroupOffsets:   {Group: auth.KafkaDelete, Topic: auth.KafkaRead},

	kmsg.CreateTopics:            {Topic: auth.KafkaCreate, Cluster: auth.KafkaCreate},
	kmsg.DeleteTopics:            {Topic: auth.KafkaDelete, Cluster: auth.KafkaDelete},
	kmsg.CreatePartitions:        {Topic: auth.KafkaAlter},
	kmsg.DeleteRecords:           {Topic: auth.KafkaDelete},
	kmsg.DescribeConfigs:         {Topic: auth.KafkaDescribeConfigs, Group: auth.KafkaDescribeConfigs},
	kmsg.AlterConfigs:            {Topic: auth.KafkaAlterConfigs, Group: auth.KafkaAlterConfigs},
	kmsg.IncrementalAlterConfigs: {Topic: auth.KafkaAlterConfigs, Group: auth.KafkaAlterConfigs},
	kmsg.ListConfigResources:     {Topic: auth.KafkaDescribeConfigs, Group: auth.KafkaDescribeConfigs},

	kmsg.DescribeLogDirs:            {Cluster: auth.KafkaDescribe},
	kmsg.ListPartitionReassignments: {Cluster: auth.KafkaDescribe},
	kmsg.DescribeACLs:               {Cluster: auth.KafkaDescribe},
	kmsg.CreateACLs:                 {Cluster: auth.KafkaAlter},
	kmsg.DeleteACLs:                 {Cluster: auth.KafkaAlter},
}

// checkedAs returns a request for a part of r's work that needs the operations of another API.
func (r *request) checkedAs(key kmsg.Key) *request {
	return r.withContext(access.WithKafkaNeeds(r.ctx, aclNeeds[key]))
}

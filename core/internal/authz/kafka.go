package authz

import (
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// administersACLs reports whether a Kafka ACL on the cluster allows a call that otherwise needs the admin permission.
// Such a caller can never change a native rule, a token or a quota.
func (k checker) administersACLs(c call.Client) bool {
	switch c := c.(type) {
	case *call.GetPolicy:
		return k.rules.AllowCluster(auth.KafkaDescribe)
	case *call.Admin:
		change, ok := c.Request.(*call.ChangePolicy)
		changesRule := ok && (change.Op == auth.GrantPermission || change.Op == auth.RevokePermission)
		return changesRule && change.Rule.Permission.IsKafka() && k.rules.AllowCluster(auth.KafkaAlter)
	}
	return false
}

// needOperation requires one of Kafka's operations on the cluster.
func (k checker) needOperation(operation auth.Permission) *model.Error {
	if k.rules.AllowCluster(operation) {
		return nil
	}
	return model.Errorf(model.PermissionDenied, "principal %q lacks the admin permission, and %s on %s",
		k.principal, operation, auth.KafkaCluster)
}

package pubsub

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/emptypb"
)

func TestUnimplementedMethodsAreNamed(t *testing.T) {
	t.Parallel()
	_, c := startCluster(t, 1)
	for method, service := range map[string]string{
		"DetachSubscription": "google.pubsub.v1.Publisher",
		"GetIamPolicy":       "google.iam.v1.IAMPolicy",
		"CreateSchema":       "google.pubsub.v1.SchemaService",
	} {
		err := c.conn.Invoke(t.Context(), "/"+service+"/"+method, &emptypb.Empty{}, &emptypb.Empty{})
		wantError(t, err, codes.Unimplemented, method+" is not supported")
	}
}

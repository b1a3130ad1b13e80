package client

import (
	"net/http"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestRequestsCarryTheHighestRecoveryOfTheirCluster(t *testing.T) {
	cluster, err := newClusterIdentity(idA)
	if err != nil {
		t.Fatal(err)
	}
	endpoint := cluster.Endpoint("http://n1", identityOptions{HTTP: &http.Client{}})
	for _, step := range []struct{ id, recovery, want string }{
		{idA, "", ""}, {idB, "9", ""}, {idA, "x", ""}, {idA, "7", "7"}, {idA, "5", "7"}, {idA, "", "7"},
	} {
		cluster.noteRecovery(http.Header{model.ClusterIDHeader: {step.id}, model.RecoveryHeader: {step.recovery}})
		if got := endpoint.Header().Get(model.RecoveryHeader); got != step.want {
			t.Errorf("after %+v the header is %q", step, got)
		}
	}
}

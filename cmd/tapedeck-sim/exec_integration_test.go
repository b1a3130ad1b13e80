//go:build linux && integration

package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim"
)

const subscriptionVariable = "EXEC_TEST_SUBSCRIPTION"

func TestIntegrationExecJudgesEachService(t *testing.T) {
	service := func(subscription string) string {
		return fmt.Sprintf("--app=%s=%s %s -test.run=^TestExecService$", subscriptionVariable, subscription, os.Args[0])
	}
	arguments := func(secondSubscription string) []string {
		return []string{"--seeds=1", "--manual-faults", "--topic=t", "--subscription=t/mail,t/audit",
			service("t/mail"), service(secondSubscription), "--name=mailer,auditor",
			"--", os.Args[0], "-test.run=^TestExecCommandOfServices$"}
	}
	t.Run("correct", func(t *testing.T) {
		t.Parallel()
		expectExec(t, arguments("t/audit"), sim.Passed, "isolate n1", "by the test: auditor is killed", "/mailer.log")
	})
	t.Run("misspelled", func(t *testing.T) {
		t.Parallel()
		expectExec(t, arguments("t/adit"), sim.Undecided, `seed 1 undecided: auditor uses "t/adit"`)
	})
}

func execClient(t *testing.T) *client.Client {
	if os.Getenv("TAPEDECK_SIM_CONTROL") == "" {
		t.Skip("TestIntegrationExecJudgesEachService runs it")
	}
	cl, err := client.New(client.Config{Addresses: strings.Split(os.Getenv("TAPEDECK_SERVER"), ",")})
	mustSucceed(t, err)
	return cl
}

func TestExecService(t *testing.T) {
	s, err := execClient(t).Subscribe(t.Context(), os.Getenv(subscriptionVariable))
	mustSucceed(t, err)
	mustSucceed(t, s.Run(t.Context(), func(context.Context, *client.Message) error { return nil }))
}

func TestExecCommandOfServices(t *testing.T) {
	producer, err := execClient(t).NewProducer(t.Context(), "t")
	mustSucceed(t, err)
	control := func(path string) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, os.Getenv("TAPEDECK_SIM_CONTROL")+path, nil)
		mustSucceed(t, err)
		response, err := http.DefaultClient.Do(request)
		mustSucceed(t, err)
		mustSucceed(t, response.Body.Close())
		if response.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", path, response.Status)
		}
	}
	control("/isolate?name=n1")
	for i := range 20 {
		_, err := producer.Publish(t.Context(), &client.Message{Payload: fmt.Append(nil, i)})
		mustSucceed(t, err)
		time.Sleep(time.Second / 2)
	}
	control("/wait?subscription=t/mail")
	control("/kill?name=auditor")
	control("/faults/heal")
}

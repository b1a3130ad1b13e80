package livetest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestOrders(t *testing.T) {
	cluster := livetest.Start(t, 3) // ends with the test
	placeOrders(t, client.Config{Addresses: cluster.Addresses()})
	if err := cluster.Kill("n2"); err != nil {
		t.Fatal(err)
	}
	placeOrders(t, client.Config{Addresses: cluster.Addresses()}) // two of three nodes are enough
}

func placeOrders(t *testing.T, cfg client.Config) {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "orders"}); err != nil {
		t.Fatal(err)
	}
	producer, err := c.NewProducer(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := producer.Publish(t.Context(), &client.Message{Payload: []byte("lamp")}); err != nil {
		t.Error(err)
	}
	if err := producer.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// docs/guides/go-client.md shows TestOrders as it is here.
func TestTheReadmesTest(t *testing.T) {
	readme, err := os.ReadFile(filepath.Join("..", "..", "docs", "guides", "go-client.md"))
	if err != nil {
		t.Fatal(err)
	}
	here, err := os.ReadFile("readme_test.go")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(readme), "\n## Testing with a real cluster\n")
	_, shown, _ := strings.Cut(section, "```go\n")
	shown, _, _ = strings.Cut(shown, "```\n")
	if !strings.HasPrefix(shown, "func TestOrders(") || !strings.Contains(string(here), "\n"+shown+"\n") {
		t.Errorf("this is not the test that is run here:\n%s", shown)
	}
}

package clientcmd

import (
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/client"
)

func TestADeadLetterShowsItsKafkaHeaders(t *testing.T) {
	m := &client.Message{Attributes: map[string]string{
		"a": "1", "tapedeck.kafka": "attr:YQ,bytes:YQ:_w,null:Yw", letterTopic: "t"}}
	const want = `[header a 1 header a "\xff" header c (null)]`
	if got := fmt.Sprint(attributeFacts(m)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

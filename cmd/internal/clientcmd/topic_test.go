package clientcmd

import (
	"regexp"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

func TestTopicGetNamesKafkaKeysWithoutEffect(t *testing.T) {
	line := regexp.MustCompile(`(?m)^kafka config +(.*)$`)
	for want, config := range map[string]map[string]string{
		"": nil,
		"stored, but without effect: compression.type=zstd, segment.ms=1000": {
			"segment.ms": "1000", "compression.type": "zstd"},
	} {
		var out strings.Builder
		topic := &tapedeckv1.GetTopicResponse{Name: "t", Durability: &tapedeckv1.Durability{}, UnusedKafkaConfig: config}
		if err := describeTopic(newPrinter(&cli.Stdio{Out: &out}, false), topic); err != nil {
			t.Fatal(err)
		}
		got := ""
		if match := line.FindStringSubmatch(out.String()); match != nil {
			got = match[1]
		}
		if got != want {
			t.Errorf("the line on Kafka's keys is %q, want %q:\n%s", got, want, &out)
		}
	}
}

func TestTopicGetStartsWithTheRiskToDurability(t *testing.T) {
	var out strings.Builder
	topic := &tapedeckv1.GetTopicResponse{Durability: &tapedeckv1.Durability{AtRisk: true}}
	if err := describeTopic(newPrinter(&cli.Stdio{Out: &out}, false), topic); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`durability +AT RISK: .*; with all of them healthy: acknowledged`).MatchString(out.String()) {
		t.Errorf("got:\n%s", &out)
	}
}

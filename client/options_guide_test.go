package client_test

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// guideDefaults returns the default that the Go guide gives for each option and Config field that it lists.
func guideDefaults(t *testing.T) map[string]string {
	t.Helper()
	page, err := os.ReadFile("../docs/guides/go-client.md")
	if err != nil {
		t.Fatal(err)
	}
	defaults := map[string]string{}
	row := regexp.MustCompile("(?m)^\\| (`[\\w`, ]+)(\\(.*\\))?` \\| .+ \\| (.+) \\|$")
	for _, cells := range row.FindAllStringSubmatch(string(page), -1) {
		if strings.HasPrefix(cells[1], "`With") && cells[2] == "" {
			t.Errorf("the guide shows %s` without its arguments", cells[1])
		}
		for name := range strings.SplitSeq(cells[1], ", ") {
			defaults[strings.Trim(name, "`")] = cells[3]
		}
	}
	return defaults
}

// actualDefaults reads the settings of a client, a producer and a subscriber that were given no options.
func actualDefaults(t *testing.T) map[string]string {
	t.Helper()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	c, err := client.New(client.Config{Addresses: livetest.Start(t, 1).Addresses()})
	check(c, err)
	defer c.Close()
	check(c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "t", Replicas: 1}))
	check(c.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s"}))
	p, err := c.NewProducer(ctx, "t")
	check(p, err)
	s, err := c.Subscribe(ctx, "t/s")
	check(s, err)

	field := func(of any, path string) reflect.Value {
		v := reflect.ValueOf(of)
		for name := range strings.SplitSeq(path, ".") {
			if v = reflect.Indirect(v).FieldByName(name); !v.IsValid() {
				t.Fatalf("%T has no field %s", of, path)
			}
		}
		return v
	}
	producer := func(name string) int64 { return field(p, "s.cfg."+name).Int() }
	duration := func(nanos int64) string { return strings.Replace(time.Duration(nanos).String(), "m0s", "m", 1) }
	wordIfZero := func(v reflect.Value, word string) string {
		if v.IsZero() {
			return word
		}
		return "not " + word
	}
	return map[string]string{
		"CallTimeout":         duration(field(c, "cfg.CallTimeout").Int()),
		"WaitForReady":        wordIfZero(field(c, "cfg.WaitForReady"), "Off"),
		"TLSFiles":            wordIfZero(field(c, "cfg.TLSFiles"), "None"),
		"TokenFile":           wordIfZero(field(c, "cfg.TokenFile"), "None"),
		"WithBatchLimits":     fmt.Sprintf("%d KiB, %d", producer("MaxBatchBytes")>>10, producer("MaxBatchMessages")),
		"WithDeliveryTimeout": duration(producer("DeliveryTimeout")),
		"WithCompression":     wordIfZero(field(p, "s.cfg.Compression"), "None"),
		"WithConcurrency":     fmt.Sprint(max(1, field(s, "cfg.concurrency").Int())),
		"WithMaxExtension":    wordIfZero(field(s, "cfg.maxExtension"), "None"),
	}
}

func TestTheGuideGivesTheActualDefaults(t *testing.T) {
	if documented, actual := guideDefaults(t), actualDefaults(t); !maps.Equal(documented, actual) {
		t.Errorf("the guide gives the defaults %v, but they are %v", documented, actual)
	}
}

package deadletter

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
)

func TestNativeAttributesReplaceThePublishers(t *testing.T) {
	stored := []batch.Attribute{{Name: GooglePrefix + "SubscriptionProject", Value: "forged"},
		{Name: NativePrefix + "attempts", Value: "3"}, {Name: NativePrefix + "subscription", Value: "t/s"}}
	want := append(slices.Clone(stored[1:]), batch.Attribute{Name: GooglePrefix + "DeliveryCount", Value: "3"},
		batch.Attribute{Name: GooglePrefix + "Subscription", Value: "t/s"})
	if got := WithGoogleAttributes(stored); !slices.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
	if got := WithGoogleAttributes(stored[:1]); len(got) != 1 || got[0].Value != "forged" {
		t.Errorf("the attributes of an ordinary message became %v", got)
	}
}

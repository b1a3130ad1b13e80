package clientcmd

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestTokenListMarksExpiringTokens(t *testing.T) {
	now := time.Now()
	token := func(principal string, ageDays int) *tapedeckv1.Token {
		created := now.AddDate(0, 0, -ageDays)
		return &tapedeckv1.Token{Principal: principal, CreateTime: timestamppb.New(created),
			ExpireTime: timestamppb.New(created.AddDate(0, 0, 90))}
	}
	tokens := []*tapedeckv1.Token{token("a", 80), token("b", 80), token("b", 1), token("c", 91), token("d", 500)}
	tokens[4].ExpireTime = nil
	at := func(i int) string { return moment(tokens[i].GetExpireTime()) }
	want := []string{at(0) + " (soon)", at(1) + " (soon)", at(2), "expired", "never"}
	if got := markedExpiries(tokens, now); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

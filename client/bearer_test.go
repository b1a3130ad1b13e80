package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSourceIsCalledAgainAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("the issuer is down")
		token, err := newBearerSource("", "", func(context.Context) (string, error) { return "second", failure }, false)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := token.Refresh(ctx, ""); !errors.Is(err, failure) {
			t.Fatalf("the first refresh returned %v", err)
		}
		failure = nil
		if header, err := token.Refresh(ctx, ""); err != nil || header != "Bearer second" {
			t.Errorf("the second refresh returned %q, %v", header, err)
		}
	})
}

package authtest

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

func TestMetricsGiveNotice(t *testing.T) {
	// The API cannot create a token in the past. An adapter can, while authentication is off.
	var backend live.Backend
	isSecured := false
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Limits.MaxScheduled = 4
		if !isSecured {
			cfg.Auth = nil
			cfg.Adapter = func(b live.Backend) live.Adapter {
				backend = b
				return live.Adapter{}
			}
		}
	})
	const secret, day = access.TokenPrefix + "OLD", model.Wall(24 * time.Hour)
	now := access.WallNow()
	old := auth.Token{Hash: auth.HashOf(secret), Principal: "shop", Created: now - 80*day, Expires: now + 10*day}
	create := &call.ChangePolicy{Change: auth.Change{Op: auth.CreateToken, Token: old}}
	if _, err := backend.Call(t.Context(), &call.Admin{Request: create}, 0); err != nil {
		t.Fatal(err)
	}
	isSecured = true
	check(t, c.Stop("n1"), success)
	check(t, c.Restart("n1"), success)

	monitor := c.client(client.Config{Token: monitorToken})
	expect := func(pattern string, want bool) {
		t.Helper()
		eventually(t, fmt.Sprint("the presence of ", pattern, " is ", want), func() bool {
			metrics := must(monitor.Metrics(t.Context(), c.Addresses()[0]))
			return regexp.MustCompile(pattern).MatchString(metrics) == want
		})
	}
	const notice = `tapedeck_expires_in_seconds{kind="token",name="shop",node="n1"} 86\d{4}`
	expect(notice, true)
	// Another client of the principal may still have the old token, so a new one does not end the notice.
	c.token("shop")
	expect(notice, true)
	shop := c.client(client.Config{Token: secret})
	must(shop.WhoAmI(t.Context()))

	check(t, c.admin.SetQuota(t.Context(), &tapedeckv1.Quota{Principal: "shop", Connections: 1}), success)
	expect(`limit="connection_quota",node="n1",resource="shop"} [1-9]`, true)
	check(t, c.admin.RevokeToken(t.Context(), old.Hash.ID()), success)
	expect(notice, false)

	later := client.ScheduledMessage{Message: &client.Message{}, Delay: time.Hour}
	must(c.admin.Schedule(t.Context(), "t", later, later, later))
	expect(`tapedeck_limit_used_ratio{limit="scheduled_messages",node="n1",resource="t"} 0.75`, true)
	for _, limit := range []string{"nodes", "topics", "subscriptions", "scheduled_bytes", "client_connections"} {
		expect(`limit="`+limit+`",node="n1",resource=""} [0-9.e-]*[1-9]`, true)
	}
}

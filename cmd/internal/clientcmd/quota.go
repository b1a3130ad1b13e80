package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strconv"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type quotaCommands struct {
	Set    quotaSetCmd    `cmd:"" help:"Set limits of a principal, per node. Omitted limits keep their values."`
	List   quotaListCmd   `cmd:"" help:"List quotas."`
	Delete quotaDeleteCmd `cmd:"" help:"Delete a principal's quota, so that the default applies."`
}

type quotaArgs struct {
	Flags
	Principal string `arg:"" help:"Principal, or * for the default quota."`
}

type quotaSetCmd struct {
	quotaArgs
	PublishRate *cli.ByteSize `help:"Published bytes per second; 0 is unlimited." placeholder:"SIZE"`
	ConsumeRate *cli.ByteSize `help:"Consumed bytes per second; 0 is unlimited." placeholder:"SIZE"`
	Connections *uint32       `help:"Open connections; 0 is unlimited." placeholder:"N"`
}

// Run changes the given limits of the quota that applies to the principal now.
func (c *quotaSetCmd) Run(ctx context.Context, std *cli.Stdio) error {
	if c.PublishRate == nil && c.ConsumeRate == nil && c.Connections == nil {
		return errors.New("set --publish-rate, --consume-rate or --connections")
	}
	return c.changePolicy(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		quotas, err := cl.ListQuotas(ctx)
		if err != nil {
			return err
		}
		byPrincipal := map[string]*tapedeckv1.Quota{}
		for _, q := range quotas {
			byPrincipal[q.GetPrincipal()] = q
		}
		q := cmp.Or(byPrincipal[c.Principal], byPrincipal["*"], &tapedeckv1.Quota{})
		q.Principal = c.Principal
		q.PublishBytesPerSecond = *cmp.Or((*uint64)(c.PublishRate), &q.PublishBytesPerSecond)
		q.ConsumeBytesPerSecond = *cmp.Or((*uint64)(c.ConsumeRate), &q.ConsumeBytesPerSecond)
		q.Connections = *cmp.Or(c.Connections, &q.Connections)
		if err := cl.SetQuota(ctx, q); err != nil {
			return err
		}
		noteMissingToken(ctx, std, cl, c.Principal)
		return p.proto(q, func() error { return p.quotas(q) })
	})
}

type quotaListCmd struct{ Flags }

// run lists quotas.
func (c *quotaListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	quotas, err := cl.ListQuotas(ctx)
	if err != nil {
		return err
	}
	return p.proto(&tapedeckv1.ListQuotasResponse{Quotas: quotas}, func() error { return p.quotas(quotas...) })
}

type quotaDeleteCmd struct{ quotaArgs }

// Run deletes a quota.
func (c *quotaDeleteCmd) Run(ctx context.Context, std *cli.Stdio) error {
	return c.changePolicy(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		if err := cl.DeleteQuota(ctx, c.Principal); err != nil {
			return err
		}
		return p.value(struct{}{}, "quota of %s deleted", c.Principal)
	})
}

// quotaBuffer returns how many bytes a producer may buffer so that its publish quota lets them pass
// well within the delivery timeout. It returns 0 for the default size.
func (f *Flags) quotaBuffer(ctx context.Context, cl *client.Client, delivery time.Duration) int {
	if f.TokenFile+f.TLSCert+os.Getenv(tokenVariable) == "" {
		return 0
	}
	const defaultBytes = 64 << 20
	me, _ := cl.WhoAmI(ctx) // opening the producer reports any error
	return int(min(float64(me.GetQuota().GetPublishBytesPerSecond())*delivery.Seconds()/10, defaultBytes))
}

func (p *printer) quotas(quotas ...*tapedeckv1.Quota) error {
	limit := func(n uint64, format func(uint64) string) string {
		if n == 0 {
			return "unlimited"
		}
		return format(n)
	}
	rate := func(n uint64) string { return cli.Size(n) + "/s" }
	count := func(n uint64) string { return strconv.FormatUint(n, 10) }
	var rows [][]any
	for _, q := range quotas {
		rows = append(rows, []any{q.GetPrincipal(), limit(q.GetPublishBytesPerSecond(), rate),
			limit(q.GetConsumeBytesPerSecond(), rate), limit(uint64(q.GetConnections()), count)})
	}
	return p.table("PRINCIPAL PUBLISH CONSUME CONNECTIONS", rows)
}

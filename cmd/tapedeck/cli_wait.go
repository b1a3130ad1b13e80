package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// clusterWaitCmd is what an operator does between two nodes of an upgrade.
type clusterWaitCmd struct {
	clientFlags
	Within time.Duration `help:"Maximum time to wait." default:"10m" least:"1ms"`
}

// lookWithin is how long a node has to say what it leads.
const lookWithin = 2 * time.Second

// Run waits.
func (c *clusterWaitCmd) Run(ctx context.Context, std *stdio) error {
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		ctx, cancel := context.WithTimeout(ctx, c.Within)
		defer cancel()
		leaders := leaders{}
		defer leaders.close()
		var last *tapedeckv1.GetClusterResponse
		lacks := "the nodes did not respond in time"
		wait := waitFlags{Within: c.Within}
		if err := wait.until(ctx, cl, "", func(s *tapedeckv1.GetClusterResponse) bool {
			newest, lack := leaders.lacks(ctx, s)
			if ctx.Err() == nil { // else not everybody had the time to answer
				last, lacks = newest, lack
			}
			return lack == ""
		}); err != nil {
			return fmt.Errorf("not complete after %v: %s", c.Within, lacks)
		}
		nodes, groups := len(last.GetNodes()), len(last.GetGroups())
		return p.value(map[string]any{"nodes": nodes, "groups": groups},
			"complete: %s, %s", count(nodes, "node"), count(groups, "group"))
	})
}

// leaders are clients of single nodes, by address: only who leads a group knows what its
// copies lack.
type leaders map[string]*client.Client

func (l leaders) close() {
	for _, cl := range l {
		cl.Close()
	}
}

// lacks says what is missing from a cluster, "" is nothing, and how the node sees it that
// knows most. One that came back empty knows of no group, and a majority of such have lost
// what there was: they answer, and yet nothing is complete.
func (l leaders) lacks(ctx context.Context, s *tapedeckv1.GetClusterResponse) (*tapedeckv1.GetClusterResponse, string) {
	var away, blank, incomplete []string
	complete := map[uint64]bool{}
	for _, n := range s.GetNodes() {
		seen, err := l.ask(ctx, n.GetAddress())
		if err != nil || seen.GetSelf() != n.GetId() {
			away = append(away, n.GetId())
			continue
		}
		if len(seen.GetGroups()) == 0 {
			blank = append(blank, n.GetId())
		} else if len(s.GetGroups()) == 0 || seen.GetMapVersion() > s.GetMapVersion() {
			s = seen
		}
		for _, g := range seen.GetGroups() {
			complete[g.GetId()] = complete[g.GetId()] || g.GetComplete()
		}
	}
	for _, g := range s.GetGroups() {
		if !complete[g.GetId()] {
			incomplete = append(incomplete, groupName(g))
		}
	}
	var out []string
	if len(away) > 0 {
		out = append(out, "no response from "+strings.Join(away, ", "))
	}
	if len(blank) > 0 {
		out = append(out, "no cluster metadata yet on "+strings.Join(blank, ", "))
	}
	if n := len(incomplete); n > 0 {
		slices.SortFunc(incomplete, func(a, b string) int { // topics first
			return cmp.Or(strings.Count(b, "/")-strings.Count(a, "/"), strings.Compare(a, b))
		})
		names := slices.Compact(incomplete)
		some := strings.Join(names[:min(len(names), 5)], ", ")
		if len(names) > 5 {
			some += ", …"
		}
		out = append(out, fmt.Sprintf("%d of %s under-replicated: %s", n, count(len(s.GetGroups()), "group"), some))
	}
	return s, strings.Join(out, "; ")
}

func (l leaders) ask(ctx context.Context, address string) (*tapedeckv1.GetClusterResponse, error) {
	cl := l[address]
	if cl == nil {
		var err error
		if cl, err = client.New(client.Config{Addresses: []string{address}, NoDirect: true}); err != nil {
			return nil, err
		}
		l[address] = cl
	}
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()
	return cl.GetCluster(ctx)
}

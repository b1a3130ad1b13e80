package nodecmd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// CertsCommands are the subcommands of certs.
type CertsCommands struct {
	Create certsCreateCmd `cmd:"" help:"Create node and client certificates, and a certificate authority if needed."`
}

type certsCreateCmd struct {
	Dir      string        `help:"Directory of the authority and the new files." default:"certs"`
	Node     []string      `help:"A node and the hosts that clients dial; repeatable." sep:"none" placeholder:"ID=HOST,…"`
	Client   []string      `help:"A client, whose principal is cert:NAME; repeatable." placeholder:"NAME"`
	ValidFor time.Duration `help:"Lifetime of the new certificates." default:"365d" least:"1s"`
	Renew    bool          `help:"Replace existing certificates and keys. A node given without hosts keeps its hosts."`
}

type nodeHosts struct {
	id    model.NodeID
	hosts []string
}

// parseNodeHosts reads one --node: n1=HOST,HOST or n1,n2 or the value of --peers.
func parseNodeHosts(text string) (nodes []nodeHosts) {
	for part := range strings.SplitSeq(text, ",") {
		id, host, hasHost := strings.Cut(strings.TrimSpace(part), "=")
		if !hasHost && len(nodes) > 0 && nodes[len(nodes)-1].hosts != nil {
			host, hasHost = id, true
		} else {
			nodes = append(nodes, nodeHosts{id: model.NodeID(id)})
		}
		if name, port, err := net.SplitHostPort(host); err == nil && strings.Trim(port, "0123456789") == "" {
			host = name
		}
		if last := &nodes[len(nodes)-1]; hasHost {
			last.hosts = append(last.hosts, strings.Trim(host, "[]"))
		}
	}
	return nodes
}

// plan checks all arguments, so that a mistake leaves the directory unchanged.
func (c *certsCreateCmd) plan() (nodes []nodeHosts, err error) {
	for _, text := range c.Node {
		nodes = append(nodes, parseNodeHosts(text)...)
	}
	var targets []tlsnet.Files
	for _, n := range nodes {
		if err := tlsnet.ValidateNode(n.id, n.hosts); err != nil {
			return nil, fmt.Errorf("--node: %w", err)
		}
		targets = append(targets, tlsnet.NodeFiles(c.Dir, n.id))
	}
	for _, name := range c.Client {
		if err := tlsnet.ValidateClient(name); err != nil {
			return nil, fmt.Errorf("--client: %w", err)
		}
		targets = append(targets, tlsnet.ClientFiles(c.Dir, name))
	}
	if len(targets) == 0 {
		return nil, errors.New("name at least one --node or --client, such as: --node n1=10.0.0.1 --client alice")
	}
	for i, f := range targets {
		switch present := pathExists(f.Cert) || pathExists(f.Key); {
		case slices.Contains(targets[:i], f):
			return nil, fmt.Errorf("%s is requested twice", f.Cert)
		case present && !c.Renew:
			return nil, fmt.Errorf("%s or its key already exists; add --renew to replace it", f.Cert)
		case c.Renew && !pathExists(f.CA):
			return nil, fmt.Errorf("--renew: %s does not exist; check --dir", f.CA)
		}
	}
	return nodes, nil
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Run writes the certificates.
func (c *certsCreateCmd) Run(std *cli.Stdio) error {
	nodes, err := c.plan()
	if err != nil {
		return err
	}
	bundle := tlsnet.NodeFiles(c.Dir, "").CA
	existed := pathExists(bundle)
	authority, err := tlsnet.OpenAuthority(c.Dir)
	if err != nil {
		return err
	}
	if !existed {
		std.Notef("created the certificate authority %s; keep ca.key secret and do not copy it to the nodes", bundle)
	}
	report := func(subject string, f tlsnet.Files, err error) error {
		if err == nil {
			_, err = fmt.Fprintf(std.Out, "%s, valid until %s\n  --tls-ca %s --tls-cert %s --tls-key %s\n",
				subject, time.Now().Add(c.ValidFor).Format(time.DateOnly), f.CA, f.Cert, f.Key)
		}
		return err
	}
	for _, n := range nodes {
		f, err := authority.IssueNode(n.id, n.hosts, c.ValidFor)
		hosts := strings.Join(tlsnet.CertificateHosts(f.Cert), " ")
		if err := report(fmt.Sprintf("node %s at %s", n.id, hosts), f, err); err != nil {
			return err
		}
	}
	for _, name := range c.Client {
		f, err := authority.IssueClient(name, c.ValidFor)
		if err := report("client "+name, f, err); err != nil {
			return err
		}
	}
	return nil
}

package live

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

// Config is what a node needs.
type Config struct {
	// ID is this node's name, one of Peers.
	ID model.NodeID
	// Peers are all nodes of the cluster with the addresses they serve at.
	Peers []model.Node
	// Bootstrap founds the cluster without asking the peers; see core.Config.
	Bootstrap bool
	// AwaitCluster delays the creation of a cluster of one or two nodes; see core.Config.
	AwaitCluster bool
	// Join lists addresses of a running cluster's nodes. Peers then needs only this node, which never
	// creates a cluster. JoinClusterID, if set, is the only cluster to accept.
	Join          []string
	JoinClusterID string
	// FS is the data folder, locked by the caller, who closes it after Stop.
	FS disk.FS
	// Journal is an engine over the folder "journal" in the data folder.
	Journal record.Engine
	// Listener is where clients and peers are served; the node closes it.
	Listener net.Listener
	// Dial opens the connections to peers. The default is TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Auth turns on authentication. With nil, every request is allowed.
	Auth *AuthConfig
	// DisableAuth lets a node run without Auth although its data directory or its peers require it.
	DisableAuth bool
	// AllowedOrigins are web origins whose pages may call: "https://host:port",
	// "localhost" for any port and scheme of this machine, "*" for any.
	AllowedOrigins []string
	// AllowedHosts are further host names by which browsers may address the node, or "*" for all. Without Auth, the node
	// refuses requests from web pages of other origins, including by DNS rebinding. Pages can always address it by
	// IP address, as localhost, over TLS, and by the hosts in Peers and Advertise.
	AllowedHosts []string
	// TLS secures all connections of clients and peers; nil means plaintext.
	TLS *tlsnet.Config
	// Log takes what the node has to say; nil: slog.Default.
	Log *slog.Logger
	// Timing and Limits of the shard; zero fields take the defaults.
	Timing core.Timing
	Limits core.Limits
	// Memory is the node's memory limit in bytes. Queues, caches and the defaults of Limits
	// are sized to fit it. With 0 they take their largest sizes.
	Memory int64
	// OpenFiles is the number of file descriptors that the node may use. With 0 it may use
	// all that the process may open.
	OpenFiles int
	// Advertise is the host:port that clients are told to use for this node. The
	// default is its address in Peers.
	Advertise string
	// ObjectStore holds tiered segments and backups; nil: none. A node that has started closes it when it stops.
	ObjectStore objectstore.Store
	// Placement configures repair and balancing. Zero fields mean no rack, 10 minutes and 64 MiB per second.
	Placement core.Placement
	// AllowSingleReplica gives one replica to a topic that is created without a count in a cluster of fewer than three
	// nodes. Otherwise that creation fails.
	AllowSingleReplica bool
	// Push turns on the delivery of push subscriptions.
	Push PushConfig
	// Kafka turns on the Kafka listener.
	Kafka KafkaConfig
	// Adapter, if set, is called once at startup and adds another client API.
	Adapter func(Backend) Adapter
	// Intercept, if set, wraps each decoded client request; handle executes the request.
	// Tests use it to record histories and inject faults. It is called concurrently.
	Intercept func(request call.Client, handle func() (call.ClientResult, *model.Error)) (call.ClientResult, *model.Error)
	// InterceptContext is Intercept with the request's context, which identifies the caller. It runs before Intercept.
	InterceptContext func(ctx context.Context, request call.Client, handle func() (call.ClientResult, *model.Error),
	) (call.ClientResult, *model.Error)
}

// interceptor combines InterceptContext and Intercept. It returns nil if neither is set.
func (cfg Config) interceptor() services.Interceptor {
	if cfg.Intercept == nil {
		return cfg.InterceptContext
	}
	return func(ctx context.Context, request call.Client, handle services.Handle) (call.ClientResult, *model.Error) {
		inner := func() (call.ClientResult, *model.Error) { return cfg.Intercept(request, handle) }
		if cfg.InterceptContext == nil {
			return inner()
		}
		return cfg.InterceptContext(ctx, request, inner)
	}
}

// AuthConfig turns on authentication, permissions, quotas and the audit log. A cluster of several
// nodes also needs Config.TLS without AllowPlaintext.
type AuthConfig struct {
	// AdminTokenFile holds tokens with the admin permission, one per line. It is required.
	// MonitorTokenFile holds tokens with the monitor permission. Both are read again every second.
	AdminTokenFile, MonitorTokenFile string
	// OIDCIssuer and OIDCAudience make the node accept that issuer's JWTs. OIDCClaim names the
	// principal; the default is "sub".
	OIDCIssuer, OIDCAudience, OIDCClaim string
	// MaxLag is how long the node uses its copy of the policy without reaching the metadata leader.
	// The default is 30 seconds.
	MaxLag time.Duration
	// OIDCCAFile holds the authorities of the issuer's TLS certificate; the default is the system's.
	// OIDCJWKSURL is the URL of the issuer's keys and replaces discovery. OIDCJWKSTokenFile holds a
	// bearer token for that URL. Both files are read for each request.
	OIDCCAFile, OIDCJWKSURL, OIDCJWKSTokenFile string
	// OIDCTrustEmail accepts the claim "email" of a token that does not say whether it is verified.
	OIDCTrustEmail bool
	// OIDCGroupsClaim names the claim that lists a user's groups. Dots lead into nested objects.
	// Without it, rules for groups have no effect.
	OIDCGroupsClaim string
	// OIDCGroupsSeparator splits that claim if it is one string. Without it, the string is one group.
	OIDCGroupsSeparator string
}

// objectStoreDescriptors covers the requests that a node sends to the object store at a time.
const objectStoreDescriptors = 64

// ObjectStoreDescriptors returns the number of file descriptors that the node reserves for
// ObjectStore. Open the store with this limit.
func (cfg Config) ObjectStoreDescriptors() int {
	return min(cmp.Or(cfg.OpenFiles, osdisk.DescriptorLimit())/4, objectStoreDescriptors)
}

func (cfg Config) resources() admission.Resources {
	r := admission.Resources{Memory: cfg.Memory, OpenFiles: cfg.OpenFiles, Peers: len(cfg.Peers), TLS: cfg.TLS != nil,
		Limits: cfg.Limits, PushFiles: cfg.pushConnections()}
	if cfg.ObjectStore != nil {
		r.StoreFiles = max(cfg.ObjectStoreDescriptors(), 1)
	}
	return r
}

// allowedHosts returns AllowedHosts, and the names that the operator has given to the nodes.
func (cfg Config) allowedHosts() []string {
	if cfg.TLS != nil && !cfg.TLS.AllowPlaintext {
		return []string{"*"} // no certificate of the node has a rebound name
	}
	hosts := append([]string{cfg.Advertise}, cfg.AllowedHosts...)
	for _, p := range cfg.Peers {
		hosts = append(hosts, p.Address)
	}
	return hosts
}

// validateAddresses checks the node's name and the addresses of its cluster.
func (cfg Config) validateAddresses() error {
	self := false
	for _, p := range cfg.Peers {
		if err := model.ValidateName("peers", string(p.ID)); err != nil {
			return err
		}
		self = self || p.ID == cfg.ID
	}
	if !self {
		return fmt.Errorf("node %q is not among the peers: list every node of the cluster, including this one", cfg.ID)
	}
	if err := connectnet.ValidateAdvertise(cfg.Advertise); cfg.Advertise != "" && err != nil {
		return fmt.Errorf("advertised address: %w", err)
	}
	return nil
}

// completePlacement fills in the defaults and validates the result.
func completePlacement(p *core.Placement) error {
	p.RepairAfter, p.CopyRate = cmp.Or(p.RepairAfter, defaultRepairAfter), cmp.Or(p.CopyRate, defaultCopyRate)
	if p.RepairAfter < time.Second || p.RepairAfter > maxRepairAfter {
		return fmt.Errorf("repair-after: %v is outside the range 1s to 365d", p.RepairAfter)
	}
	// Zone names can have capitals. No release checks the rack that a peer reports, so this needs no cluster version.
	if err := model.ValidateTopicName("rack", p.Rack); p.Rack != "" && err != nil {
		return err
	}
	return nil
}

const (
	defaultRepairAfter = 10 * time.Minute
	maxRepairAfter     = 365 * 24 * time.Hour
	defaultCopyRate    = 64 << 20
)

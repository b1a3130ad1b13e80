package kafkaapi

import (
	"context"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

// loginAction names a login in the audit log.
const loginAction = "KafkaLogin"

var mechanisms = []string{"PLAIN", "OAUTHBEARER"}

// login is a connection's authentication state.
type login struct {
	session context.Context // nil: not authenticated
	// These end with session, and also with the connection's connected, or with that and its reading.
	sessionWhileConnected, sessionWhileReading context.Context
	endSession                                 func()
	mechanism                                  string // between the handshake and its authentication
	expectsRawToken                            bool   // the handshake had version 0; see readRawTokenHeader
}

type clientKey struct{}

// Client returns the remote address of a request's context, or nil.
func Client(ctx context.Context) net.Addr {
	address, _ := ctx.Value(clientKey{}).(net.Addr)
	return address
}

func (l *login) logout() {
	if l.session != nil {
		l.endSession()
	}
}

// credential is the content of a client's first SASL message.
type credential struct {
	token string
	actAs string // the authorization identity; empty: the token's principal
}

// allows reports whether a principal is the requested identity. Kafka names an OIDC principal without a prefix.
func (c *credential) allows(principal string) bool {
	return c.actAs == "" || c.actAs == principal || auth.OIDCPrefix+c.actAs == principal
}

// authenticate starts a session for a credential, or for the certificate if that is nil. The connection
// closes when the token expires or is revoked, unless the client has authenticated again.
func (c *conn) authenticate(offered *credential) *model.Error {
	guard := c.server.node.Guard
	var token *string
	if offered != nil {
		token = &offered.token
	}
	ctx, err := guard.Login(c.base, c.socket.RemoteAddr().String(), token, loginAction)
	if err != nil {
		return err
	}
	if offered != nil && guard.Enabled() && !offered.allows(access.SessionOf(ctx).Principal) {
		err := model.Errorf(model.Unauthenticated, "the authorization identity is not the token's principal")
		return guard.Refuse(ctx, &call.CheckAccess{Action: loginAction}, err)
	}
	if c.session != nil && guard.Enabled() && access.SessionOf(c.session).Principal != access.SessionOf(ctx).Principal {
		err := model.Errorf(model.Unauthenticated, "a connection cannot change its principal")
		return guard.Refuse(ctx, &call.CheckAccess{Action: loginAction}, err)
	}
	c.logout()
	session, release := guard.SessionContext(ctx)
	stop := context.AfterFunc(session, c.close)
	c.session = context.WithValue(session, clientKey{}, c.socket.RemoteAddr())
	whileConnected, endConnected := alsoEndingWith(c.session, c.connected)
	whileReading, endReading := alsoEndingWith(whileConnected, c.reading)
	c.sessionWhileConnected, c.sessionWhileReading = whileConnected, whileReading
	c.endSession = func() {
		stop()
		endReading()
		endConnected()
		release()
	}
	return nil
}

// alsoEndingWith returns a child of ctx that also ends when other does.
func alsoEndingWith(ctx, other context.Context) (child context.Context, end func()) {
	child, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(other, cancel)
	return child, func() {
		stop()
		cancel()
	}
}

func (c *conn) auditFailedLogin(reason string) {
	c.server.node.Guard.RecordFailedLogin(c.socket.RemoteAddr().String(), loginAction, reason)
}

func (r *request) saslHandshake(req *kmsg.SASLHandshakeRequest, resp *kmsg.SASLHandshakeResponse) {
	resp.SupportedMechanisms = mechanisms
	if !slices.Contains(mechanisms, req.Mechanism) {
		resp.ErrorCode = r.code(kafka.UnsupportedSASLMechanism)
		r.conn.auditFailedLogin("the SASL mechanism is not supported") // its name is arbitrary text
		return
	}
	r.conn.mechanism = req.Mechanism
	r.conn.expectsRawToken = req.Version == 0
}

func (r *request) saslAuthenticate(req *kmsg.SASLAuthenticateRequest, resp *kmsg.SASLAuthenticateResponse) {
	c := r.conn
	offered, failure := parseCredential(c.mechanism, string(req.SASLAuthBytes))
	c.mechanism, c.expectsRawToken = "", false
	if failure != nil {
		c.auditFailedLogin(failure.Message)
	} else {
		switch err := c.authenticate(offered); {
		case err == nil:
			if s := access.SessionOf(c.session); s != nil && s.Expires != 0 {
				resp.SessionLifetimeMillis = max(1, kafka.Millis(s.Expires-access.WallNow()))
			}
			return
		case err.Code != model.Unauthenticated: // clients give up after an error code, and retry after a disconnect
			r.response, r.closeAfter = nil, &refusal{"unauthenticated", err}
			return
		default:
			failure = &kafka.Error{Code: kafka.SASLAuthenticationFailed, Message: err.Message}
		}
	}
	resp.ErrorCode, resp.ErrorMessage = r.fail(failure)
	if r.header.isRawToken { // it has no place for an error, and clients take any token for success
		r.response = nil
	}
	r.closeAfter = &refusal{"unauthenticated", errors.New("SASL authentication failed")}
}

// parseCredential parses a client's first message. The token alone determines the principal.
func parseCredential(mechanism, message string) (*credential, *kafka.Error) {
	var offered *credential
	switch mechanism {
	case "":
		return nil, kafka.Errorf(kafka.IllegalSASLState, "SaslHandshake must come first")
	case "PLAIN":
		offered = parsePlain(message)
	default:
		offered = parseOAuthBearer(message)
	}
	if offered == nil {
		return nil, kafka.Errorf(kafka.SASLAuthenticationFailed, "the %s message is invalid", mechanism)
	}
	return offered, nil
}

// parsePlain follows RFC 4616, and ignores the user name. It returns nil for an invalid message.
func parsePlain(message string) *credential {
	fields := strings.SplitN(message, "\x00", 4)
	if len(fields) != 3 {
		return nil
	}
	identity, user, password := fields[0], fields[1], fields[2]
	if identity != "" && identity != user {
		return nil
	}
	return &credential{token: password}
}

// oauthBearerMessage is the grammar of RFC 7628, section 3.1: a GS2 header and key-value pairs. The header's flag
// cannot be p, which requires channel binding. The groups are the authorization identity and the pairs.
var oauthBearerMessage = regexp.MustCompile(
	`^[ny],(?:a=((?:[^\x00=,]|=2C|=3D)+))?,\x01((?:[A-Za-z]+=[\x21-\x7E \t\r\n]*\x01)*)\x01$`)

var saslNameEscapes = strings.NewReplacer("=2C", ",", "=3D", "=")

// parseOAuthBearer ignores extensions. It returns nil for an invalid message.
func parseOAuthBearer(message string) *credential {
	groups := oauthBearerMessage.FindStringSubmatch(message)
	if groups == nil {
		return nil
	}
	var authorizations []string
	for pair := range strings.SplitSeq(groups[2], "\x01") {
		if value, ok := strings.CutPrefix(pair, "auth="); ok {
			authorizations = append(authorizations, value)
		}
	}
	if len(authorizations) != 1 {
		return nil
	}
	scheme, token, _ := strings.Cut(authorizations[0], " ")
	token = strings.TrimSpace(token)
	if !strings.EqualFold(scheme, "Bearer") || token == "" {
		return nil
	}
	return &credential{token: token, actAs: saslNameEscapes.Replace(groups[1])}
}

package clientcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// pushFlags are the push settings of create and update. A nil flag was not given.
type pushFlags struct {
	PushURL         *string `name:"push-url" help:"POST messages to this URL (empty: stop)." placeholder:"URL" clears:""`
	PushFormat      *string `help:"Body: json (default), raw, pubsub or pubsub-metadata." placeholder:"FORMAT"`
	PushContentType *string `help:"Content-Type of raw pushes (empty: default)." placeholder:"TYPE" clears:""`
	PushSecretFile  *string `help:"File with a whsec_ signing secret (empty: unsigned)." placeholder:"FILE" clears:""`
	PushConcurrency *uint32 `help:"Maximum push requests in flight (default: 16)." placeholder:"N"`
}

// config returns nil if no push flag was given.
func (f pushFlags) config() (config *tapedeckv1.PushConfig, err error) {
	if f == (pushFlags{}) {
		return config, nil
	}
	config = &tapedeckv1.PushConfig{Url: f.PushURL, ContentType: f.PushContentType}
	if f.PushConcurrency != nil {
		if config.Concurrency = *f.PushConcurrency; config.GetConcurrency() == 0 {
			return nil, errors.New("--push-concurrency must be at least 1")
		}
	}
	if f.PushFormat != nil {
		name := "PUSH_FORMAT_" + strings.ToUpper(strings.ReplaceAll(*f.PushFormat, "-", "_"))
		if config.Format = tapedeckv1.PushFormat(tapedeckv1.PushFormat_value[name]); config.GetFormat() == 0 {
			return nil, fmt.Errorf("--push-format: %q is not json, raw, pubsub or pubsub-metadata", *f.PushFormat)
		}
	}
	if f.PushSecretFile != nil {
		secret, err := readPushSecret(*f.PushSecretFile)
		if err != nil {
			return nil, fmt.Errorf("--push-secret-file: %w", err)
		}
		config.SigningSecret = &secret
	}
	return config, nil
}

func readPushSecret(path string) (string, error) {
	const maxFileBytes = 4096
	if path == "" {
		return "", nil
	}
	if strings.HasPrefix(path, "whsec_") {
		return "", errors.New("pass the name of a file, not the secret")
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	text, err := cli.DecodeText(file)
	if err != nil {
		return "", err
	}
	content, err := io.ReadAll(io.LimitReader(text, maxFileBytes))
	secret := strings.Join(strings.Fields(string(content)), " ")
	if err == nil && secret == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return secret, err
}

// pushURLText hides the user and query, which only JSON output shows.
func pushURLText(p *tapedeckv1.PushSettings) string {
	u, err := url.Parse(p.GetUrl())
	if err != nil {
		return "(invalid)"
	}
	if u.User != nil {
		u.User = url.User("...")
	}
	if u.RawQuery != "" {
		u.RawQuery = "..."
	}
	return u.String()
}

func pushFormatText(p *tapedeckv1.PushSettings) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(p.GetFormat().String(), "PUSH_FORMAT_"), "_", "-"))
}

func pushSignedText(p *tapedeckv1.PushSettings) string {
	if p.GetSigned() {
		return "signed"
	}
	return "unsigned"
}

func pushStateText(s *tapedeckv1.PushStatus) string {
	if s.GetState() == tapedeckv1.PushState_PUSH_STATE_UNSPECIFIED {
		return "unknown"
	}
	if s.GetState() == tapedeckv1.PushState_PUSH_STATE_PAUSED {
		return "backing off" // "paused" would suggest that an operator has to resume it
	}
	return strings.ToLower(strings.TrimPrefix(s.GetState().String(), "PUSH_STATE_"))
}

// pushFacts returns the names and values that describe a push subscription.
func pushFacts(s *tapedeckv1.GetSubscriptionResponse) []any {
	p, status := s.GetPush(), s.GetPushStatus()
	if p == nil && status != nil {
		return []any{"push", "off: " + status.GetReason()}
	}
	if p == nil {
		return nil
	}
	state, lastError, lastSuccess := pushStateText(status), "none", "none"
	if status.GetNode() != "" {
		state += " on " + status.GetNode()
	}
	if status.GetReason() != "" {
		state += ": " + status.GetReason()
	} else if status.GetNextProbeTime() != nil {
		state += "; next request at " + moment(status.GetNextProbeTime())
	}
	if status.GetLastError() != "" {
		lastError = moment(status.GetLastErrorTime()) + ": " + status.GetLastError()
	}
	if status.GetLastSuccessTime() != nil {
		lastSuccess = moment(status.GetLastSuccessTime())
	}
	return []any{"push", fmt.Sprintf("%s (%s, %s)", pushURLText(p), pushFormatText(p), pushSignedText(p)),
		"push content type", p.GetContentType(), "push principal", p.GetPrincipal(), "push state", state,
		"push requests", fmt.Sprintf("%d in flight, at most %d", status.GetInFlight(), p.GetConcurrency()),
		"last success", lastSuccess, "last error", lastError, "push warning", strings.Join(status.GetWarnings(), "; ")}
}

// pushSubscriptions prints where messages leave the cluster, and whose permission allows that.
func (p *printer) pushSubscriptions(all []*tapedeckv1.Subscription, states []subscriptionState) error {
	rows := make([][]any, 0, len(all))
	for i, s := range all {
		rows = append(rows, []any{s.GetTopic() + "/" + s.GetName(), s.GetPush().GetPrincipal(), pushURLText(s.GetPush()),
			states[i].lag, states[i].state})
	}
	return p.table("SUBSCRIPTION PRINCIPAL URL LAG STATE", rows)
}

// pushSettings lists the settings for an update's report. p is nil for a pull subscription.
func pushSettings(p *tapedeckv1.PushSettings) []setting {
	format := "none"
	if p != nil {
		format = pushFormatText(p)
	}
	return []setting{{"push-url", cmp.Or(pushURLText(p), "none")}, {"push-format", format},
		{"push-content-type", cmp.Or(p.GetContentType(), "none")},
		{"push-secret-file", pushSignedText(p)}, {"push-concurrency", fmt.Sprint(p.GetConcurrency())}}
}

package s3store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	processTimeout = 10 * time.Second // leaves the request a part of baseTimeout
	// processLifetime applies to credentials without an expiration.
	processLifetime = 5 * time.Minute
	maxProcessBytes = 64 << 10
)

// runProcess runs a profile's credential_process. Errors quote neither its arguments nor its output.
func runProcess(cc *credentials.CredContext, command string) (v credentials.Value, expired func() bool, err error) {
	args, ok := splitCommand(command)
	if !ok {
		return v, nil, misconfigured("credential_process is empty or has an unclosed quote")
	}
	ctx := context.Background()
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	ctx, cancel := context.WithTimeout(ctx, processTimeout)
	defer cancel()
	output := &limitedBuffer{full: cancel}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout, cmd.WaitDelay = output, time.Second // an agent that the process starts may keep the pipe open
	killChildrenOnCancel(cmd)
	if err := cmd.Start(); err != nil && ctx.Err() == nil {
		return v, nil, misconfigured("cannot start credential_process: %v", err)
	}
	switch err := cmd.Wait(); {
	case len(output.data) > maxProcessBytes:
		return v, nil, misconfigured("credential_process printed more than %d bytes", maxProcessBytes)
	case ctx.Err() != nil:
		return v, nil, fmt.Errorf("credential_process timed out; the limit is %s", processTimeout)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return v, nil, fmt.Errorf("credential_process failed: %w", err)
	}
	var result struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	err = json.Unmarshal(output.data, &result)
	v = credentials.Value{AccessKeyID: result.AccessKeyID, SecretAccessKey: result.SecretAccessKey,
		SessionToken: result.SessionToken, SignerType: credentials.SignatureV4}
	if err != nil || !complete(v) {
		return v, nil, misconfigured("credential_process must print JSON with AccessKeyId and SecretAccessKey")
	}
	expiry := new(credentials.Expiry)
	if result.Expiration.IsZero() {
		result.Expiration = time.Now().Add(processLifetime)
	}
	expiry.SetExpiration(result.Expiration, credentials.DefaultExpiryWindow)
	return v, expiry.IsExpired, nil
}

// limitedBuffer calls full, and stops growing, once it has more than maxProcessBytes.
type limitedBuffer struct {
	data []byte
	full func()
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.data = append(b.data, p[:min(len(p), maxProcessBytes+1-len(b.data))]...); len(b.data) > maxProcessBytes {
		b.full()
	}
	return len(p), nil
}

// splitCommand applies a shell's quoting but no expansion, so it needs no shell in the container. A word
// that starts with # or ; begins a comment.
func splitCommand(command string) (args []string, ok bool) {
	var quote byte
	var word []byte // nil between words
	for i := 0; i < len(command); i++ {
		switch c := command[i]; {
		case quote == 0 && word == nil && (c == '#' || c == ';'):
			return args, len(args) > 0
		case quote == 0 && (c == ' ' || c == '\t'):
			if word != nil {
				args, word = append(args, string(word)), nil
			}
		case quote == 0 && (c == '"' || c == '\''):
			quote, word = c, append([]byte{}, word...)
		case quote != 0 && c == quote:
			quote = 0
		case c == '\\' && i+1 < len(command) && (quote == 0 || quote == '"' && strings.Contains(`"\`, command[i+1:i+2])):
			i++
			word = append(word, command[i])
		default:
			word = append(word, c)
		}
	}
	if word != nil {
		args = append(args, string(word))
	}
	return args, quote == 0 && len(args) > 0
}

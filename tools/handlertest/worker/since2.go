package main

import (
	"context"
	"os"

	"github.com/tapedeck/tapedeck/client"
)

func init() {
	secure = func(cfg *client.Config, s *settings) {
		if s.CA == "" {
			return
		}
		cfg.TLSFiles.CA = s.CA
		cfg.TokenSource = func(context.Context) (string, error) {
			token, err := os.ReadFile(s.TokenFile)
			return string(token), err
		}
	}
}

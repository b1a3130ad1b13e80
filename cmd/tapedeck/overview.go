package main

import "github.com/tapedeck/tapedeck/cmd/internal/overview"

const helpExample = `Example:

	tapedeck dev &
	tapedeck cluster wait
	tapedeck topic create orders
	echo lamp | tapedeck pub orders
	tapedeck sub orders/mail --create`

var commandGroups = []overview.Group{
	{Title: "Run a cluster", Commands: []string{"demo", "dev", "serve"}},
	{Title: "Publish and read", Commands: []string{"pub", "sub", "fetch", "tail", "search"}},
	{Title: "Topics and consumers", Commands: []string{"topic", "subscription", "group", "dlq", "scheduled"}},
	{Title: "Resources as files", Commands: []string{"apply", "dump"}},
	{Title: "Operations", Commands: []string{"cluster", "node", "partition", "bench"}},
	{Title: "Security", Commands: []string{"certs", "token", "acl", "quota", "whoami"}},
	{Title: "Recovery", Commands: []string{"verify", "export", "restore"}},
	{Title: "Other", Commands: []string{"help", "completion", "version"}},
}

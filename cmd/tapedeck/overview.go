package main

import "github.com/tapedeck/tapedeck/cmd/internal/cli"

const helpExample = `Example:

	tapedeck dev &
	tapedeck cluster wait
	tapedeck topic create orders
	echo lamp | tapedeck pub orders
	tapedeck sub orders/mail --create`

var commandGroups = []cli.CommandGroup{
	{Title: "Run a cluster", Commands: []string{"demo", "dev", "serve"}},
	{Title: "Publish and read", Commands: []string{"pub", "sub", "fetch", "tail", "search"}},
	{Title: "Topics and consumers", Commands: []string{"topic", "subscription", "group", "dlq", "scheduled"}},
	{Title: "Resources as files", Commands: []string{"apply", "dump"}},
	{Title: "Operations", Commands: []string{"cluster", "node", "partition", "bench"}},
	{Title: "Security", Commands: []string{"certs", "token", "acl", "quota", "whoami"}},
	{Title: "Recovery", Commands: []string{"verify", "export", "restore"}},
	{Title: "Other", Commands: []string{"help", "completion", "version"}},
}

var commandExamples = map[string][]string{
	"dev": {"tapedeck dev --kafka --pubsub --data ./data"},
	"serve": {
		`tapedeck serve --id n1 --data /var/lib/tapedeck --listen 10.0.0.1:7070 \`,
		`  --peers n1=10.0.0.1:7070,n2=10.0.0.2:7070,n3=10.0.0.3:7070 \`,
		`  --tls-ca ca.crt --tls-cert node-n1.crt --tls-key node-n1.key \`,
		"  --admin-token-file admin.token",
	},
	"pub": {
		"echo ada:lamp | tapedeck pub orders --key-separator :",
		"tapedeck pub logs --file app.log",
	},
	"sub": {
		"tapedeck sub orders/mail --create --follow",
		"tapedeck sub orders/mail --seek 10m",
	},
	"fetch":        {"tapedeck fetch orders --partition 0 --offset 17"},
	"tail":         {"tapedeck tail orders --last 10"},
	"search":       {"tapedeck search orders lamp --key ada --since 2h"},
	"topic create": {"tapedeck topic create orders --partitions 4 --retention 14d"},
	"topic update": {"tapedeck topic update orders --retention 30d"},
	"subscription create": {
		"tapedeck subscription create orders/mail",
		`tapedeck subscription create emails/send --mode shared --min-backoff 10s \`,
		"  --max-backoff 10m --max-attempts 15 --dead-letter-topic emails.dead",
	},
	"subscription update": {"tapedeck subscription update orders/mail --ack-deadline 2m"},
	"subscription seek":   {"tapedeck subscription seek orders/mail 2h --dry-run"},
	"subscription pause":  {"tapedeck subscription pause orders/mail --for 30m"},
	"subscription skip":   {"tapedeck subscription skip orders/mail 3/17"},
	"group reset":         {"tapedeck group reset mail orders earliest --dry-run"},
	"dlq redrive": {
		"tapedeck dlq redrive orders.dead --dry-run",
		"tapedeck dlq redrive orders.dead 0/17",
	},
	"apply":           {"tapedeck apply -f team-a.yaml --dry-run"},
	"cluster recover": {"tapedeck cluster recover --lost n2,n3"},
	"certs create":    {"tapedeck certs create --node n1=10.0.0.1 --client alice"},
	"token create":    {"tapedeck token create shop --ttl 30d"},
	"acl grant":       {"tapedeck acl grant shop publish,consume 'orders*'"},
	"restore":         {"tapedeck restore --from s3://bucket/prefix"},
}

package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// serve is one node of the cluster; it runs until it is killed.
func serve(args []string) error {
	flags := flag.NewFlagSet("node", flag.ExitOnError)
	config := flags.String("config", "", "file")
	_ = flags.Parse(args) // it exits
	opts, err := server.ProcessConfigFile(*config)
	if err != nil {
		return err
	}
	opts.NoSigs = true
	s, err := server.NewServer(opts)
	if err != nil {
		return err
	}
	s.Start()
	s.WaitForShutdown()
	return nil
}

type cluster struct {
	dir, sync string
	urls      []string
	workload.Processes
}

// configuration is a node's; sync is left out for the default.
const configuration = `
server_name: n%d
listen: %s
jetstream { store_dir: %q, max_file_store: 64GB, max_buffered_msgs: 100000 %s }
cluster { name: bench, listen: %s, routes: [%s] }
`

func (c *cluster) start() error {
	addresses, err := ports.Reserve(6)
	if err != nil {
		return err
	}
	var routes []string
	for _, p := range addresses[3:] {
		routes = append(routes, "nats://"+p)
	}
	extra := ""
	if c.sync == "always" {
		extra = ", sync_interval: always"
	}
	for i := range 3 {
		dir := filepath.Join(c.dir, fmt.Sprint(i))
		if err := os.MkdirAll(dir, 0o777); err != nil {
			return err
		}
		file := filepath.Join(c.dir, fmt.Sprintf("n%d.conf", i))
		text := fmt.Sprintf(configuration, i, addresses[i], dir, extra, addresses[3+i], strings.Join(routes, ", "))
		if err := os.WriteFile(file, []byte(text), 0o666); err != nil {
			return err
		}
		cmd := exec.Command(os.Args[0], "node", "--config", file)
		cmd.Stderr = os.Stderr
		if err := c.Start(cmd); err != nil {
			return err
		}
		c.urls = append(c.urls, "nats://"+addresses[i])
	}
	return nil
}

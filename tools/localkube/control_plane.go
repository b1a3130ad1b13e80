package main

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	zones        = 3
	startTimeout = 5 * time.Minute
)

const kubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: local, cluster: {server: "https://%s", certificate-authority: %q}}]
users: [{name: admin, user: {token: %s}}]
contexts: [{name: local, context: {cluster: local, user: admin}}]
current-context: local
`

type controlPlane struct {
	dir       string
	processes []*process
}

func (c *controlPlane) file(name string) string { return filepath.Join(c.dir, name) }

func (c *controlPlane) run(program string, args ...string) error {
	p, err := startProcess(c.file(program+".log"), nil, program, args...)
	if err == nil {
		c.processes = append(c.processes, p)
	}
	return err
}

func (c *controlPlane) stop() {
	for _, p := range slices.Backward(c.processes) {
		p.kill()
	}
}

func (c *controlPlane) start(ctx context.Context) (apiClient, error) {
	addresses, err := ports.Reserve(3)
	if err != nil {
		return apiClient{}, err
	}
	api := apiClient{address: addresses[0], token: rand.Text()}
	if err := c.startAPIServer(api, "http://"+addresses[1], "http://"+addresses[2]); err != nil {
		return api, err
	}
	if err := c.awaitAPIServer(ctx, api); err != nil {
		return api, err
	}
	for zone := range zones {
		labels := object{"topology.kubernetes.io/zone": fmt.Sprint("US-ASHBURN-AD-", zone+1)}
		worker := object{"metadata": object{"name": workerOf(zone), "labels": labels}}
		if err := api.call(ctx, http.MethodPost, "nodes", worker, nil); err != nil {
			return api, err
		}
	}
	config := fmt.Appendf(nil, kubeconfig, api.address, c.file("apiserver.crt"), api.token)
	if err := os.WriteFile(c.file("kubeconfig"), config, 0o600); err != nil {
		return api, err
	}
	// The controllers of nodes are left out, because they would evict the pods of workers without heartbeats.
	return api, c.run("kube-controller-manager", "--kubeconfig", c.file("kubeconfig"), "--leader-elect=false",
		"--secure-port=0", "--controllers=statefulset,disruption,garbagecollector,namespace,serviceaccount,pvc-protection")
}

func workerOf(ordinal int) string { return fmt.Sprint("worker-", ordinal%zones) }

func (c *controlPlane) startAPIServer(api apiClient, etcd, etcdPeer string) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	keyFile, tokenFile := c.file("accounts.key"), c.file("tokens.csv")
	err = errors.Join(
		os.WriteFile(keyFile, keyPEM, 0o600),
		os.WriteFile(tokenFile, []byte(api.token+",admin,admin,system:masters\n"), 0o600),
		c.run("etcd", "--data-dir", c.file("etcd"), "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
			"--listen-peer-urls", etcdPeer, "--initial-advertise-peer-urls", etcdPeer,
			"--initial-cluster", "default="+etcdPeer))
	if err != nil {
		return err
	}
	host, port, _ := strings.Cut(api.address, ":")
	return c.run("kube-apiserver", "--etcd-servers", etcd, "--cert-dir", c.dir,
		"--bind-address", host, "--advertise-address", host, "--secure-port", port, "--endpoint-reconciler-type=none",
		"--token-auth-file", tokenFile, "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16",
		"--service-account-issuer", "https://"+api.address,
		"--service-account-key-file", keyFile, "--service-account-signing-key-file", keyFile,
		"--feature-gates=PodTopologyLabelsAdmission=true") // the default from Kubernetes 1.35
}

func (c *controlPlane) awaitAPIServer(ctx context.Context, api apiClient) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := api.call(ctx, http.MethodGet, "namespaces/default", nil, nil)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || slices.ContainsFunc(c.processes, (*process).hasExited) {
			return fmt.Errorf("the API server has not started; see the logs in %s: %w", c.dir, err)
		}
		time.Sleep(syncInterval)
	}
}

// Command localkube runs Kubernetes' API server and controllers on loopback, with a stand-in for the scheduler and
// the kubelet that runs Tapedeck's pods as local processes. It needs etcd, kube-apiserver and
// kube-controller-manager on the PATH, and runs until it gets SIGINT or SIGTERM.
//
//	localkube DIRECTORY IMAGE=PROGRAM...
//
// A pod with any other image stays pending. The directory must be new, and gets these files:
//
//	kubeconfig               appears when the API server is ready
//	NAMESPACE/POD/address    the address of the pod's port 7070, which outlasts the pod
//	NAMESPACE/POD/log        the output of its latest container
//	NAMESPACE/POD/down       create this to kill the container and keep it from starting
//
// Pod N of a StatefulSet runs on a worker in the zone US-ASHBURN-AD-(N mod 3 + 1). Services, DNS, security contexts,
// resource limits and all probes but readiness have no effect.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

var errUsage = errors.New("usage: localkube DIRECTORY IMAGE=PROGRAM [IMAGE=PROGRAM ...]")

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return errUsage
	}
	programs := map[string]string{}
	for _, arg := range args[1:] {
		image, program, ok := strings.Cut(arg, "=")
		if !ok {
			return errUsage
		}
		programs[image] = program
	}
	dir, err := filepath.Abs(args[0])
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	plane := &controlPlane{dir: dir}
	defer plane.stop()
	api, err := plane.start(ctx)
	if err != nil {
		return err
	}
	newKubelet(api, dir, programs).run(ctx)
	return nil
}

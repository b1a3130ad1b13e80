package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	syncInterval     = time.Second
	restartDelay     = 3 * time.Second
	failureThreshold = 3    // failed probes after which a container is not ready
	maxMessageBytes  = 2048 // of the log, in a termination message
)

// kubelet runs the first container of every pod, and reports its status.
type kubelet struct {
	api      apiClient
	dir      string
	programs map[string]string // by image

	addresses  map[string]string     // by NAMESPACE/POD:PORT
	containers map[string]*container // by the pod's UID
}

type container struct {
	process *process // nil while it waits

	startAt, stopAt time.Time // the earliest start, and the time of SIGTERM
	restarts        int
	failedProbes    int
	isReady         bool
	lastExit        object
	reported        object
}

func newKubelet(api apiClient, dir string, programs map[string]string) *kubelet {
	return &kubelet{
		api:        api,
		dir:        dir,
		programs:   programs,
		addresses:  map[string]string{},
		containers: map[string]*container{},
	}
}

func (k *kubelet) run(ctx context.Context) {
	defer k.killAllBut(nil)
	for ; ctx.Err() == nil; time.Sleep(syncInterval) {
		var list struct{ Items []*pod }
		if err := k.api.call(ctx, http.MethodGet, "pods", nil, &list); err != nil {
			log.Print(err)
			continue
		}
		k.killAllBut(list.Items)
		for _, p := range list.Items {
			if err := k.sync(ctx, p); err != nil {
				log.Print(err)
			}
		}
	}
}

func (k *kubelet) killAllBut(pods []*pod) {
	for uid, c := range k.containers {
		if slices.ContainsFunc(pods, func(p *pod) bool { return p.Metadata.UID == uid }) {
			continue
		}
		if c.process != nil {
			c.process.kill()
		}
		delete(k.containers, uid)
	}
}

func (k *kubelet) file(p *pod, name string) string {
	return filepath.Join(k.dir, p.Metadata.Namespace, p.Metadata.Name, name)
}

func (k *kubelet) sync(ctx context.Context, p *pod) error {
	if p.Spec.NodeName == "" {
		ordinal, _ := strconv.Atoi(p.Metadata.Labels["apps.kubernetes.io/pod-index"]) // 0 outside a StatefulSet
		worker := object{"kind": "Node", "name": workerOf(ordinal)}
		binding := object{"metadata": object{"name": p.Metadata.Name}, "target": worker}
		return k.api.call(ctx, http.MethodPost, p.path()+"/binding", binding, nil)
	}
	c := k.containers[p.Metadata.UID]
	if c == nil {
		c = &container{}
		k.containers[p.Metadata.UID] = c
	}
	if p.Metadata.DeletionGracePeriodSeconds != nil {
		return k.terminate(ctx, p, c)
	}
	_, err := os.Stat(k.file(p, "down"))
	isDown := err == nil
	hasImage := k.programs[p.Spec.Containers[0].Image] != ""
	switch {
	case c.process != nil && (isDown || c.process.hasExited()):
		k.recordExit(p, c)
	case c.process != nil:
		k.probe(ctx, p, c)
	case hasImage && !isDown && time.Now().After(c.startAt):
		if c.process, err = k.start(ctx, p); err != nil {
			return err
		}
	}
	return k.report(ctx, p, c)
}

// terminate stops the container within the grace period, and then completes the pod's deletion.
func (k *kubelet) terminate(ctx context.Context, p *pod, c *container) error {
	isRunning := c.process != nil && !c.process.hasExited()
	if isRunning && c.stopAt.IsZero() {
		c.stopAt = time.Now()
		return c.process.cmd.Process.Signal(syscall.SIGTERM)
	}
	grace := time.Duration(*p.Metadata.DeletionGracePeriodSeconds) * time.Second
	if isRunning && time.Since(c.stopAt) < grace {
		return nil
	}
	options := object{"gracePeriodSeconds": 0, "preconditions": object{"uid": p.Metadata.UID}}
	return k.api.call(ctx, http.MethodDelete, p.path(), options, nil)
}

func (k *kubelet) recordExit(p *pod, c *container) {
	c.process.kill()
	code := c.process.cmd.ProcessState.ExitCode()
	c.lastExit = object{"exitCode": code}
	if code != 0 && p.Spec.Containers[0].TerminationMessagePolicy == "FallbackToLogsOnError" {
		output, _ := os.ReadFile(k.file(p, "log")) // the message is optional
		c.lastExit["message"] = string(output[max(0, len(output)-maxMessageBytes):])
	}
	c.process = nil
	c.isReady = false
	c.restarts++
	c.startAt = time.Now().Add(restartDelay)
}

func (k *kubelet) probe(ctx context.Context, p *pod, c *container) {
	get := p.Spec.Containers[0].ReadinessProbe.HTTPGet
	address := k.addresses[addressKey(p.Metadata.Namespace, p.Metadata.Name, apiPort)]
	if respondsOK(ctx, strings.ToLower(get.Scheme)+"://"+address+get.Path) {
		c.isReady = true
		c.failedProbes = 0
		return
	}
	c.failedProbes++
	c.isReady = c.isReady && c.failedProbes < failureThreshold
}

func respondsOK(ctx context.Context, url string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	resp, err := loopbackClient.Do(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// report updates the pod's status if that has changed.
func (k *kubelet) report(ctx context.Context, p *pod, c *container) error {
	spec := p.Spec.Containers[0]
	state := object{"waiting": object{}}
	if c.process != nil {
		state = object{"running": object{}}
	}
	current := object{"name": spec.Name, "image": spec.Image, "ready": c.isReady, "restartCount": c.restarts,
		"state": state, "lastState": object{"terminated": c.lastExit}}
	if reflect.DeepEqual(current, c.reported) {
		return nil
	}
	phase := "Running"
	if c.process == nil && c.lastExit == nil {
		phase = "Pending"
	}
	ready := object{"type": "Ready", "status": "False", "lastTransitionTime": time.Now().Format(time.RFC3339)}
	if c.isReady {
		ready["status"] = "True"
	}
	patch := object{
		"metadata": object{"uid": p.Metadata.UID},
		"status":   object{"phase": phase, "conditions": []object{ready}, "containerStatuses": []object{current}},
	}
	if err := k.api.call(ctx, http.MethodPatch, p.path()+"/status", patch, nil); err != nil {
		return err
	}
	c.reported = current
	return nil
}

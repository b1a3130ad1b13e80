//go:build integration

package deploy_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/tools/released"
)

// This file installs Helm releases on the API server of tools/localkube.

// kubernetes is a running tools/localkube.
type kubernetes struct {
	dir string
	env []string
}

func startKubernetes(t *testing.T) kubernetes {
	dir := t.TempDir()
	root := shell{t: t, dir: ".."}
	programs := strings.Fields(root.run("sh deploy/testdata/setup-kubernetes.sh"))
	root.run("go build -o " + dir + " ./tools/localkube")
	bin, err := filepath.Abs("../bin")
	check(t, err)
	k := kubernetes{dir: dir + "/cluster"}
	k.env = []string{"PATH=" + programs[len(programs)-1] + ":" + os.Getenv("PATH"),
		"KUBECONFIG=" + k.dir + "/kubeconfig", "KUBECACHEDIR=" + dir + "/cache"}
	s := &server{shell: shell{t: t, env: k.env}}
	cmd := s.command(dir+"/localkube", k.dir, "tapedeck:local="+bin+"/tapedeck", "tapedeck:next="+bin+"/tapedeck",
		"tapedeck:released="+bin+"/tapedeck-"+released.Last().Name())
	cmd.Stderr = t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // so that it stops its processes
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	s.await("kubectl get serviceaccount default")
	return k
}

// await repeats a script for up to five minutes, which a rollout of five pods can take on a busy machine.
func (s shell) await(script string) string {
	s.t.Helper()
	poll, deadline := time.Tick(time.Second), time.Now().Add(5*time.Minute)
	for {
		out, err := s.try(script)
		if err == nil {
			return out
		}
		if (<-poll).After(deadline) {
			s.t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
}

func (s shell) try(script string) (string, error) {
	out, err := s.command("bash", "-euo", "pipefail", "-c", script).CombinedOutput()
	return string(out), err
}

// installation runs commands in a namespace of its own, and in a directory with the chart and the secrets.
type installation struct {
	shell
	name      string // of the StatefulSet
	podsDir   string
	published int
}

// newInstallation creates the Secret as the deployment page does, but for five pods.
func (k kubernetes) newInstallation(t *testing.T, name string) *installation {
	t.Parallel()
	namespace := strings.ToLower(filepath.Base(t.Name()))
	r := &installation{shell: shell{t: t, dir: t.TempDir()}, name: name, podsDir: filepath.Join(k.dir, namespace)}
	r.env = append([]string{}, k.env...)
	r.env = append(r.env, "KUBECONFIG="+r.dir+"/kubeconfig", "TAPEDECK_TIMEOUT=30s",
		"TAPEDECK_TLS_CA=secrets/ca.crt", "TAPEDECK_TOKEN_FILE=secrets/admin.token")
	check(t, os.CopyFS(r.dir+"/chart", os.DirFS(*chartDir)))
	r.run(fmt.Sprintf(`cp %s/kubeconfig .; kubectl config set-context --current --namespace %s
		kubectl create namespace %[2]s; kubectl label namespace %[2]s pod-security.kubernetes.io/enforce=restricted`,
		k.dir, namespace))
	r.run(strings.NewReplacer("NS=default", "NS="+namespace, "tapedeck-0 tapedeck-1 tapedeck-2", name+"-{0..4}").
		Replace(documented(t, "Kubernetes")))
	r.run("kubectl create secret generic " + name + " --from-file=secrets")
	t.Cleanup(r.logPodsIfFailed)
	return r
}

func (r *installation) logPodsIfFailed() {
	if !r.t.Failed() {
		return
	}
	logs, _ := filepath.Glob(r.podsDir + "/*/log")
	for _, file := range logs {
		text := readFile(r.t, file)
		r.t.Logf("%s:\n%s", filepath.Base(filepath.Dir(file)), text[max(0, len(text)-1000):])
	}
}

// useReleasedChart puts the chart of a release in the directory old.
func (r *installation) useReleasedChart(release released.Release) {
	shell{t: r.t, dir: ".."}.run("git archive --prefix old/ " + release.Commit + ":deploy/chart | tar -x -C " + r.dir)
}

// install returns when the pods are ready, and the topic orders has messages.
func (r *installation) install(args string) {
	r.t.Helper()
	r.run("helm install " + args)
	r.awaitRollout()
	addresses := r.run("paste -d , " + r.podsDir + "/" + r.name + "-[0-2]/address")
	r.env = append(r.env, "TAPEDECK_SERVER="+strings.TrimSpace(addresses))
	r.run("tapedeck topic create orders --partitions 10")
	r.checkMessages()
}

func (r *installation) awaitRollout() {
	r.t.Helper()
	r.run("kubectl rollout status --timeout 5m statefulset/" + r.name)
}

func (r *installation) awaitPod(ordinal int, condition string) {
	r.t.Helper()
	r.await(fmt.Sprintf("kubectl wait --for condition=%s pod/%s-%d", condition, r.name, ordinal))
}

func (r *installation) podFile(ordinal int, name string) string {
	return fmt.Sprintf("%s/%s-%d/%s", r.podsDir, r.name, ordinal, name)
}

// stopPod keeps a pod's container down until allowPod.
func (r *installation) stopPod(ordinal int) {
	check(r.t, os.WriteFile(r.podFile(ordinal, "down"), nil, 0o600))
	r.awaitPod(ordinal, "Ready=false")
}

func (r *installation) allowPod(ordinal int) { check(r.t, os.Remove(r.podFile(ordinal, "down"))) }

// loseVolumes replaces the volumes of pods, given as a brace expansion, with empty ones at the same time.
func (r *installation) loseVolumes(ordinals string) {
	pods := r.name + "-" + ordinals
	r.run("kubectl delete --wait=false persistentvolumeclaim data-" + pods)
	r.deletePods(pods)
}

// deletePods returns when the pods are gone. kubectl itself can wait forever for a pod that the StatefulSet
// has already replaced (https://github.com/kubernetes/kubernetes/issues/135562).
func (r *installation) deletePods(pods string) {
	r.t.Helper()
	const uids = " --no-headers --output custom-columns=:metadata.uid"
	r.run("kubectl get pods " + pods + uids + " >deleted; kubectl delete --wait=false pods " + pods)
	r.await("kubectl get pods" + uids + " >current; ! grep -Fxf deleted current")
}

// checkMessages publishes to every partition, and reads all messages that were ever published.
func (r *installation) checkMessages() {
	r.t.Helper()
	r.run(fmt.Sprintf(`for key in $(seq 3); do seq 100 | tapedeck pub orders --key $key; done
		test $(tapedeck sub orders/after-%d --create | wc -l) = %d`, r.published, r.published+300))
	r.published += 300
}

// keepsPods fails if an action, or the controller's reaction to it, stops a pod.
func (r *installation) keepsPods(action func()) {
	r.t.Helper()
	list := `kubectl get pods --selector app.kubernetes.io/name=` + r.name +
		` --output custom-columns=:metadata.name,:metadata.uid,:metadata.deletionTimestamp`
	before := r.run(list)
	action()
	r.await(`test $(kubectl get statefulset ` + r.name +
		` --output go-template='{{eq .metadata.generation .status.observedGeneration}}') = true`)
	if after := r.run(list); after != before {
		r.t.Fatalf("the pods have changed from%s\nto%s", before, after)
	}
}

var overridePattern = regexp.MustCompile(`--set [\w.]+InRevision=\d+( --[\w=-]+)?`)

// refuses checks that a command fails with a text and stops no pod. It returns the flags of the override.
func (r *installation) refuses(command, text string) (override string) {
	r.t.Helper()
	var out string
	var err error
	r.keepsPods(func() { out, err = r.try(command) })
	if err == nil || !strings.Contains(out, text) {
		r.t.Fatalf("%s: want a refusal with %q; got %v\n%s", command, text, err, out)
	}
	return " " + overridePattern.FindString(out)
}

func (r *installation) expect(command string, texts ...string) {
	r.t.Helper()
	out := r.run(command)
	var missing error
	for _, text := range texts {
		if !strings.Contains(out, text) {
			missing = errors.Join(missing, fmt.Errorf("no %q", text))
		}
	}
	if missing != nil {
		r.t.Fatalf("%s: %v in:\n%s", command, missing, out)
	}
}

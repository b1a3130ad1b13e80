//go:build integration

package deploy_test

import (
	"encoding/base64"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/tools/released"
)

var chartDir = flag.String("chart", "chart", "the chart that TestIntegrationChart tests")

const (
	upgrade = "helm upgrade tapedeck ./chart "
	images  = "kubectl get pods --output 'jsonpath={.items[*].spec.containers[0].image}'"
)

// TestIntegrationChart runs the chart on Kubernetes' API server and controllers, with real nodes.
func TestIntegrationChart(t *testing.T) {
	if _, err := exec.LookPath("micromamba"); err != nil {
		t.Skip("micromamba is missing; it installs Kubernetes from conda-forge")
	}
	k := startKubernetes(t)
	for _, c := range []struct {
		name, statefulSet string
		run               func(*installation)
	}{
		{"PodDown", "tapedeck", testPodDown},
		{"Shrink", "tapedeck", testShrink},
		{"Grow", "tapedeck", testGrow},
		{"StoreDropped", "tapedeck", testStoreDropped},
		{"NoStatefulSet", "tapedeck", testNoStatefulSet},
		{"FromLastRelease", "tapedeck", testFromLastRelease},
		{"Dependency", "shop-tapedeck", testDependency},
		{"ReleasedDependency", "shop", testReleasedDependency},
		{"Monitoring", "tapedeck", testMonitoring},
		{"OpenShift", "tapedeck", testOpenShift},
		{"RecoverThree", "tapedeck", testRecoverThree},
		{"RecoverFive", "tapedeck", testRecoverFive},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(k.newInstallation(t, c.statefulSet)) })
	}
}

// Helm's default way to wait can fail on resources that are being deleted (https://github.com/helm/helm/issues/31766).
const uninstall = "helm uninstall tapedeck --cascade foreground --wait=legacy --timeout 50s"

// repairPodZero upgrades to the image tapedeck:next while pod 0 is down.
func repairPodZero(r *installation, flags string) {
	r.stopPod(0)
	command := upgrade + "--reuse-values --set image=tapedeck:next " + flags
	override := r.refuses(command, "not ready: tapedeck-0.")
	r.keepsPods(func() { r.expect(command+override, "This upgrade restarts no pod") })
	r.checkMessages()
	r.refuses(upgrade+"--reuse-values", "not ready: tapedeck-0.") // the override is among the values, but has expired

	r.deletePods("tapedeck-0")
	r.allowPod(0)
	r.awaitPod(0, "Ready")
	r.run("tapedeck cluster wait")
	r.checkMessages()
	r.run(upgrade + "--reuse-values")
	r.awaitRollout()
	r.expect(images, "tapedeck:next tapedeck:next tapedeck:next")
	r.checkMessages()
}

func testPodDown(r *installation) {
	r.install("tapedeck ./chart")
	repairPodZero(r, "")

	// A rollout that is stuck at its first pod needs no override.
	r.run(upgrade + "--set image=tapedeck:misspelled")
	r.awaitPod(2, "Ready=false")
	r.checkMessages()
	r.run(upgrade + "--set image=tapedeck:next")
	r.awaitRollout()
	r.refuses(upgrade+"--reuse-values --set fullnameOverride=other", "would replace the cluster")

	// Uninstalling needs no quorum, and keeps the data.
	r.stopPod(0)
	r.stopPod(1)
	r.run(uninstall)
	r.await(`test -z "$(` + images + `)"`) // Helm can return while the last pod is stopping
	r.allowPod(0)
	r.allowPod(1)
	r.run("helm install tapedeck ./chart")
	r.awaitRollout()
	r.checkMessages()
}

func testShrink(r *installation) {
	r.install("tapedeck ./chart --set replicas=5")
	const shrink = upgrade + "--set image=tapedeck:next"
	r.refuses(shrink, "from 5 to 3, but the cluster may still need tapedeck-3, tapedeck-4.")

	// A drained node still has a replica of the metadata.
	r.run("tapedeck node drain tapedeck-4")
	r.refuses(shrink+",replicas=4", "may still need tapedeck-4.")
	r.run("tapedeck node remove tapedeck-4")
	r.await(shrink + ",replicas=4 --dry-run=server")

	// A node that is down cannot show that it was removed.
	r.stopPod(3)
	r.refuses(shrink, "may still need tapedeck-3.")
	r.run("tapedeck node drain tapedeck-3; tapedeck node remove tapedeck-3")
	r.run(shrink + r.refuses(shrink, "may still need tapedeck-3."))
	r.awaitRollout()
	r.run("tapedeck cluster wait")
	r.checkMessages()

	r.run("kubectl scale statefulset/tapedeck --replicas 0; kubectl wait --for delete --timeout 2m pod/tapedeck-{0,1,2}")
	r.refuses(shrink+",replicas=1", "from 3 to 1")
}

// testGrow follows the deployment page, also for a pod whose volume is that of a removed node.
func testGrow(r *installation) {
	r.run(`rm secrets/node-tapedeck-3.*
		kubectl create secret generic tapedeck --from-file=secrets --dry-run=client --output yaml | kubectl replace -f -`)
	r.install("tapedeck ./chart")
	r.run("NS=grow\n" + documented(r.t, "Add a node"))
	r.awaitRollout()
	r.run(`test -z "$(kubectl get secret tapedeck --output 'jsonpath={.data.ca\.key}')"`)

	r.run("tapedeck node drain tapedeck-3; tapedeck node remove tapedeck-3")
	r.await("kubectl get pod tapedeck-3 --output yaml | grep 'on Kubernetes, delete'")
	r.loseVolumes("3")
	r.await("tapedeck node list | grep 'tapedeck-3 .*reachable'")
	r.awaitRollout()
	r.checkMessages()
}

// An upgrade without --reuse-values drops the flag, and must stop at its first pod.
func testStoreDropped(r *installation) {
	store := "--set extraArgs={--object-store=file://" + r.dir + "/store}"
	r.install("tapedeck ./chart " + store)
	const get = `curl -sS --cacert secrets/ca.crt --oauth2-bearer "$(cat secrets/monitor.token)" https://$(cat %s)/%s`
	for _, mistake := range []string{"", strings.Replace(store, "/store}", "/stroe}", 1)} {
		r.run(upgrade + "--set image=tapedeck:next " + mistake)
		r.await(fmt.Sprintf(get+" | grep 'check its --object-store'", r.podFile(2, "address"), "readyz"))
		r.expect(fmt.Sprintf(get, r.podFile(2, "address"), "metrics"), "tapedeck_backup_age_seconds{")
		r.checkMessages()
		r.run(upgrade + store)
		r.awaitRollout()
	}
}

// Operators delete the StatefulSet to change the size of its volumes.
func testNoStatefulSet(r *installation) {
	r.install("tapedeck ./chart")
	r.stopPod(0)
	r.awaitPod(0, "Ready=false")
	r.run("kubectl delete statefulset tapedeck --cascade=orphan")
	const resize = upgrade + "--set storage.size=200Gi --set-string podAnnotations.restarted=1"
	r.expect("if "+resize+"; then exit 1; fi", "not ready: tapedeck-0.")
	r.allowPod(0)
	r.awaitPod(0, "Ready")
	r.run(resize)
	r.awaitRollout()
	r.expect("kubectl get pod tapedeck-0 --output yaml", `restarted: "1"`)
	r.checkMessages()

	r.run(uninstall)
	r.expect("if helm install tapedeck ./chart --set replicas=2; then exit 1; fi", "from 3 to 2")
}

func testFromLastRelease(r *installation) {
	r.useReleasedChart(released.Last())
	r.install("tapedeck ./old --set image=tapedeck:released")
	const identity = "kubectl get statefulset,service,persistentvolumeclaim --output 'jsonpath={..uid}'"
	before := r.run(identity)
	r.run(upgrade + "--reuse-values --dry-run=server")
	// Pod 0 reports a rack with capitals to two nodes of the release.
	repairPodZero(r, "--set racksFromZones=true")
	r.expect(identity, before)
	r.expect("kubectl get pod tapedeck-0 --output 'jsonpath={.spec.securityContext}'", `"fsGroup":10001`)
	r.run("tapedeck cluster upgrade")
	r.checkMessages()
}

// writeParent creates the chart shop, with a chart as its dependency.
func writeParent(r *installation, dependency string) {
	r.run(`rm -rf shop; mkdir -p shop/charts shop/templates; cp -R ` + dependency + ` shop/charts/tapedeck
		echo '{apiVersion: v2, name: shop, version: 1.0.0,
			dependencies: [{name: tapedeck, version: "1.x", condition: tapedeck.enabled}]}' >shop/Chart.yaml`)
}

func testDependency(r *installation) {
	writeParent(r, "chart")
	r.run(`kubectl create service clusterip shop --tcp 80 --dry-run=client --output yaml >shop/templates/service.yaml
		test $(helm template shop ./shop --set tapedeck.enabled=false | grep -c ^kind:) = 1`)
	r.install("shop ./shop --set tapedeck.enabled=true")
	r.expect("kubectl get services --output name", "service/shop\n", "service/shop-tapedeck\n")
	r.run(`test -z "$(kubectl get pods --selector app.kubernetes.io/name=shop --output name)"`)
	r.refuses("helm template tapedeck ./chart --set enabled=false", "condition")
	r.stopPod(1)
	override := r.refuses("helm upgrade shop ./shop", "not ready: shop-tapedeck-1.")
	r.keepsPods(func() { r.run("helm upgrade shop ./shop" + override) })
}

// The chart of 0.6.0 named a dependency after the Helm release. Its volumes keep those names in every later chart.
func testReleasedDependency(r *installation) {
	r.useReleasedChart(released.All()[compat.V6-1])
	writeParent(r, "old")
	r.install("shop ./shop")
	writeParent(r, "chart")
	for range 2 { // the first upgrade labels the StatefulSet
		r.run("helm upgrade shop ./shop --set tapedeck.enabled=true")
		r.awaitRollout()
	}
	r.checkMessages()
}

const operatorResource = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %ss.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {plural: %[1]ss, kind: %s}
  versions:
    - {name: v1, served: true, storage: true,
       schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

// Another cluster is up, and this one's pods have never run.
const noTargetsTest = `
rule_files: [rules.json]
tests:
  - input_series: [{series: 'up{job="tapedeck/other/tapedeck"}', values: 1+0x10}]
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="TapedeckNoTargets", job="tapedeck/monitoring/tapedeck"}', value: 1}]
`

func testMonitoring(r *installation) {
	for _, kind := range []string{"PodMonitor", "PrometheusRule"} {
		r.run("kubectl apply --filename - <<'END'" + fmt.Sprintf(operatorResource, strings.ToLower(kind), kind) + "END")
	}
	r.run("kubectl wait --for condition=Established crd --all")
	check(r.t, os.CopyFS(r.dir+"/monitoring", os.DirFS("monitoring")))
	// A second token must break neither the first nor the scrape.
	r.run(`openssl rand -hex 32 >>secrets/monitor.token
		kubectl create secret generic tapedeck --from-file=secrets --dry-run=client --output yaml | kubectl replace -f -`)
	r.install("tapedeck ./chart --set prometheus.enabled=true,prometheus.tokenKey=scrape.token " +
		"--set-file prometheus.rules=monitoring/alerts.yml")
	checkScrape(r)
	r.run(`test -z "$(kubectl get secret tapedeck-scrape-token --ignore-not-found)"`)

	// The page of release 0.6.0 had only monitor.token, with a newline.
	r.run(`sed -i '1i # since May' secrets/monitor.token
		kubectl create secret generic tapedeck --from-file=secrets --dry-run=client --output yaml | kubectl replace -f -`)
	r.keepsPods(func() { r.run(upgrade + "--reuse-values --set prometheus.tokenKey=monitor.token") })
	checkScrape(r)

	check(r.t, os.WriteFile(r.dir+"/test.yml", []byte(noTargetsTest), 0o600))
	r.run("kubectl get prometheusrule tapedeck --output 'jsonpath={.spec}' >rules.json; promtool test rules test.yml")
}

// checkScrape does the Operator's part: it puts the PodMonitor's token into Prometheus's configuration unchanged.
func checkScrape(r *installation) {
	type object = map[string]any
	const credentials = "kubectl get podmonitor tapedeck --output 'jsonpath={..authorization.credentials.%s}'"
	secret, key := r.run(fmt.Sprintf(credentials, "name")), r.run(fmt.Sprintf(credentials, "key"))
	token, err := base64.StdEncoding.DecodeString(
		r.run(fmt.Sprintf("kubectl get secret %s --output go-template='{{index .data %q}}'", secret, key)))
	check(r.t, err)
	config, err := yaml.Marshal(object{"scrape_configs": []object{{
		"job_name":        "tapedeck",
		"scheme":          "https",
		"scrape_interval": "3s",
		"tls_config":      object{"ca_file": r.dir + "/secrets/ca.crt"},
		"authorization":   object{"credentials": string(token)},
		"static_configs":  []object{{"targets": []string{readFile(r.t, r.podFile(0, "address"))}}},
	}}})
	check(r.t, err)
	s := &server{shell: shell{t: r.t, dir: r.t.TempDir()}, address: freeAddress(r.t)}
	check(r.t, os.WriteFile(s.dir+"/prometheus.yml", config, 0o600))
	s.args = []string{"prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb",
		"--web.listen-address=" + s.address}
	s.start()
	prometheus{s}.await("up == 1")
}

func testOpenShift(r *installation) {
	r.install(`tapedeck ./chart --set racksFromZones=true,podSecurityContext.fsGroup=null \
		--set podAnnotations.team=pods,serviceAnnotations.team=service,securityContext.runAsUser=1000660000 \
		--set-json 'affinity.nodeAffinity={"preferredDuringSchedulingIgnoredDuringExecution":
			[{"weight": 1, "preference": {"matchExpressions": [{"key": "ssd", "operator": "Exists"}]}}]}'`)
	const pod = "kubectl get pod tapedeck-0 --output yaml"
	r.run("test $(" + pod + " | grep -c fsGroup:) = 0")
	r.expect(pod, "team: pods", "runAsUser: 1000660000", "readOnlyRootFilesystem: true", "key: ssd", "podAntiAffinity")
	r.expect("kubectl get service tapedeck --output yaml", "team: service")
	r.await("test $(tapedeck node list | grep -c US-ASHBURN-AD-) = 3")
	r.await(`tapedeck topic get orders | grep 'survives the loss of any one rack'`)
}

// testRecoverThree loses the quorum of the metadata, so that no pod is ready.
func testRecoverThree(r *installation) {
	r.install("tapedeck ./chart")
	r.run("tapedeck cluster wait")
	r.stopPod(1)
	r.stopPod(2)
	r.awaitPod(0, "Ready=false")
	r.env = append(r.env, "TAPEDECK_SERVER="+readFile(r.t, r.podFile(0, "address")))
	r.await("tapedeck cluster status | grep 'tapedeck-0 cannot reach their replicas on tapedeck-1, tapedeck-2'")
	r.loseVolumes("{1,2}")
	r.allowPod(1)
	r.allowPod(2)
	checkRecovery(r, "tapedeck-1, tapedeck-2", "tapedeck-0")
	r.checkMessages()
}

// testRecoverFive keeps the quorum of the metadata, so that the emptied nodes rejoin at once.
func testRecoverFive(r *installation) {
	r.install("tapedeck ./chart --set replicas=5")
	r.run("tapedeck cluster wait")
	r.stopPod(3)
	r.stopPod(4)
	r.loseVolumes("{3,4}")
	r.allowPod(3)
	r.allowPod(4)
	r.awaitPod(3, "Ready")
	r.awaitPod(4, "Ready")

	// The pods are ready although partitions have no quorum, and a rollout then costs no other quorum.
	const lost = "tapedeck cluster status | grep 'NO QUORUM'"
	r.awaitRollout()
	before := r.await(lost)
	r.run(upgrade + "--reuse-values --set image=tapedeck:next")
	r.awaitRollout()
	r.expect(lost, before)

	checkRecovery(r, "tapedeck-3, tapedeck-4", "tapedeck-0, tapedeck-1, tapedeck-2")
	r.run("tapedeck cluster rebalance")
}

func checkRecovery(r *installation, lost, survivors string) {
	cause := "their replicas on " + lost + " were in data directories that are no longer in use"
	r.await("tapedeck cluster status | grep '" + cause + "'")
	r.expect("tapedeck cluster status", "NO QUORUM", "orders/", "docs/operations/recovery.md")
	r.expect("if tapedeck cluster rebalance --timeout 5s; then exit 1; fi", cause, "docs/operations/recovery.md")

	command := "tapedeck cluster recover --lost " + strings.ReplaceAll(lost, " ", "")
	r.await(command)
	r.expect(command, "survivors  "+survivors+";")
	r.expect(command+" --yes", "already running with new data directories: "+lost+";")
	r.awaitRollout()
	r.run("tapedeck cluster wait; test $(tapedeck cluster status | grep -c 'NO QUORUM') = 0")
}

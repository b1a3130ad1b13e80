# shellcheck shell=bash
# Runs the Helm chart on three machines. The control plane and the DNS server run on the host.
# The pods of machine N have addresses in 10.244.N.0/24.

kubernetes_logs() {
	kubectl get nodes,pods,pvc --output wide
	kubectl get events | tail -n 30
	kubectl logs --selector app.kubernetes.io/name=tapedeck --tail 20 --prefix
}

# start_control_plane gives every component the same token, which may do everything.
start_control_plane() {
	local token
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens.csv
	openssl genrsa -out accounts.key 2048
	etcd --data-dir etcd >etcd.log 2>&1 &
	# The feature gate gives pods the zone of their machine. It is on by default from Kubernetes 1.35.
	kube-apiserver --feature-gates PodTopologyLabelsAdmission=true \
		--etcd-servers http://localhost:2379 --advertise-address 10.0.0.100 --cert-dir certs \
		--token-auth-file tokens.csv --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
		--service-account-issuer https://10.0.0.100:6443 --service-account-key-file accounts.key \
		--service-account-signing-key-file accounts.key --kubelet-preferred-address-types InternalIP >apiserver.log 2>&1 &
	await test -s certs/apiserver.crt
	{
		kubectl config set-cluster test --server https://10.0.0.100:6443 --certificate-authority certs/apiserver.crt --embed-certs
		kubectl config set-credentials admin --token "$token"
		kubectl config set-context test --cluster test --user admin
		kubectl config use-context test
	} >/dev/null
	await kubectl get --raw /readyz
	kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
		--service-account-private-key-file accounts.key --root-ca-file certs/apiserver.crt >controllers.log 2>&1 &
	kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 >scheduler.log 2>&1 &
	# The times to live are those of kubeadm.
	printf '.:53 {\nkubernetes cluster.local {\nkubeconfig %s test\nttl 30\nfallthrough\n}\ncache 30\n%s\n}\n' \
		"$KUBECONFIG" $'template ANY ANY svc {\nrcode NXDOMAIN\n}' >Corefile
	coredns -conf Corefile >coredns.log 2>&1 &
}

# write_worker_files N fills the directory workerN with files for the machine's /etc.
write_worker_files() {
	mkdir -p "worker$1"/{containerd,cni/net.d,kubernetes}
	cp "$KUBECONFIG" "worker$1/kubernetes/kubeconfig"
	cat >"worker$1/containerd/config.toml" <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:local"
cni.bin_dir = "/usr/lib/cni"
END
	cat >"worker$1/cni/net.d/pods.conf" <<END
{"cniVersion": "1.0.0", "name": "pods", "type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.244.$1.0/24"}}
END
	cat >"worker$1/kubernetes/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.0.0.100]
clusterDomain: cluster.local
END
}

start_worker() {
	write_worker_files "$1"
	await on "$1" true
	copy_to "$1" -r "worker$1" images.tar
	local other flags="--kubeconfig /etc/kubernetes/kubeconfig --hostname-override n$1"
	for other in "${nodes[@]}"; do
		[ "$other" = "$1" ] || on "$1" "sudo ip route add 10.244.$other.0/24 via 10.0.0.$other"
	done
	ip route add "10.244.$1.0/24" via "10.0.0.$1"
	on "$1" "sudo cp -r worker$1/. /etc
		sudo ip route add default via 10.0.0.100
		sudo modprobe --all br_netfilter nf_conntrack
		sudo sysctl --quiet net.ipv4.ip_forward=1
		sudo install -d /srv/volume-{a,b}
		sudo systemctl start containerd
		sudo ctr --namespace k8s.io images import images.tar
		sudo systemd-run --unit kubelet kubelet $flags --config /etc/kubernetes/kubelet.yaml --node-ip 10.0.0.$1
		sudo systemd-run --unit kube-proxy kube-proxy $flags"
}

# create_volumes offers two directories on each machine in the default storage class. One replaces a lost volume.
create_volumes() {
	kubectl apply --filename - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
	for n in "${nodes[@]}"; do
		create_volume "n$n" volume-a
		create_volume "n$n" volume-b
	done
}

# create_volume WORKER DIRECTORY
create_volume() {
	kubectl apply --filename - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1-$2}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /srv/$2}
  nodeAffinity:
    required:
      nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$1]}]]
END
}

# start_client runs a pod from which the CLI connects to the Service.
start_client() {
	kubectl apply --filename - <<END
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  enableServiceLinks: false
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: tapedeck:local
      command: [sleep, infinity]
      env:
        - {name: TAPEDECK_SERVER, value: "tapedeck.default.svc:7070"}
        - {name: TAPEDECK_TLS_CA, value: /secrets/ca.crt}
        - {name: TAPEDECK_TOKEN_FILE, value: /secrets/admin.token}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: secrets, mountPath: /secrets}]
  volumes: [{name: secrets, secret: {secretName: tapedeck}}]
END
	kubectl wait --for condition=Ready --timeout 5m pod/client
}

# connect_to_pods lets the host's CLI use the pods' names. In an emulated pod, the CLI is too slow for its own timeouts.
connect_to_pods() {
	printf 'nameserver 10.0.0.100\nsearch cluster.local\noptions ndots:5\n' >resolv.conf
	export TAPEDECK_TLS_CA=secrets/ca.crt TAPEDECK_TOKEN_FILE=secrets/admin.token TAPEDECK_TIMEOUT=1m TAPEDECK_SERVER
	TAPEDECK_SERVER=$(echo tapedeck-{0,1,2}.tapedeck-peers.default.svc:7070 | tr ' ' ,)
	tapedeck() { unshare --mount sh -c 'mount --bind resolv.conf /etc/resolv.conf && exec tapedeck "$@"' sh "$@"; }
}

# reads_everything COMMAND... runs a tapedeck sub command on a new subscription.
reads_everything() { [ "$("$@" "orders/at-$SECONDS" --create | wc -l)" = "$published" ]; }

await_rollout() { kubectl rollout status --timeout 10m statefulset/tapedeck; }

restart_counts() {
	kubectl get pods --selector app.kubernetes.io/name=tapedeck --output 'jsonpath={..restartCount}'
}

has_restart_counts() { [ "$(restart_counts)" = "$1" ]; }

evict() {
	kubectl create --raw "/api/v1/namespaces/default/pods/$1/eviction" --filename - \
		<<<"{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}"
}

kubernetes_start() {
	step "install the chart with the last release, under the restricted Pod Security Standard"
	kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
	for n in "${nodes[@]}"; do
		kubectl label node "n$n" "topology.kubernetes.io/zone=ZONE-$n"
	done
	cp -R "$checkout/deploy/chart" .
	eval "$(documented Kubernetes 1)"
	timeout 10m bash -ec "NS=$NS; IMAGE=tapedeck:old; $(documented Kubernetes 2)"
	connect_to_pods
	await tapedeck cluster wait
	tapedeck topic create orders --partitions 3
	published=0
	check_cluster
}

kubernetes_upgrade() {
	step "upgrade, and turn on racks and the Kafka and Pub/Sub listeners"
	helm upgrade tapedeck ./chart --set image=tapedeck:local,racksFromZones=true,kafka.enabled=true,pubsub.enabled=true
	check_cluster
	await_rollout
	tapedeck cluster upgrade
	check_cluster
	has_restart_counts '0 0 0' || fail "containers restarted: $(restart_counts)"
}

has_three_racks() { [ "$(tapedeck node list | grep -o 'ZONE-[0-9]' | sort -u | wc -l)" = 3 ]; }

kubernetes_options() {
	step "check the racks and the listeners"
	await has_three_racks
	local address name=tapedeck-0.tapedeck-peers.default.svc
	address=$(kubectl get pod tapedeck-0 --output 'jsonpath={.status.podIP}')
	openssl s_client -brief -verify_return_error -CAfile secrets/ca.crt -verify_hostname $name \
		-connect "$address:9092" </dev/null
	curl --fail --silent --show-error --noproxy '*' --cacert secrets/ca.crt --resolve "$name:7070:$address" \
		--oauth2-bearer "$(cat secrets/admin.token)" "https://$name:7070/v1/projects/test/topics"
}

kubernetes_kill() {
	step "kill -9 on tapedeck-0"
	local machine
	machine=$(kubectl get pod tapedeck-0 --output 'jsonpath={.spec.nodeName}')
	on "${machine#n}" 'sudo kill -9 $(pgrep --exact tapedeck)'
	await has_restart_counts '1 0 0'
	kubectl wait --for condition=Ready --timeout 5m pod/tapedeck-0
	check_cluster
}

kubernetes_evict() {
	step "evict two pods at once"
	await evict tapedeck-1
	if evict tapedeck-2 2>evict.log || ! grep 'disruption budget' evict.log; then
		fail "the disruption budget did not refuse the second eviction"
	fi
	step "delete all pods"
	delete_pods --selector app.kubernetes.io/name=tapedeck
	await kubectl wait --for condition=Ready pod/tapedeck-{0,1,2}
	check_cluster
}

kubernetes_other_user() {
	step "run as another user and group, as OpenShift does"
	helm upgrade tapedeck ./chart --reuse-values --set podSecurityContext.runAsUser=1000660000,podSecurityContext.fsGroup=1000660000
	await_rollout
	check_cluster
}

# kubectl itself can wait forever for a pod that the StatefulSet has already replaced
# (https://github.com/kubernetes/kubernetes/issues/135562).
delete_pods() {
	pod_uids "$@" >deleted
	kubectl delete pods --wait=false "$@"
	await deleted_pods_are_gone
}

pod_uids() { kubectl get pods --no-headers --output custom-columns=:metadata.uid "$@"; }

deleted_pods_are_gone() { pod_uids >current && ! grep -Fxf deleted current; }

has_lost_directories() { [ "$(in_pod cluster status | grep -c 'WITHOUT ITS DATA')" = 2 ]; }

kubernetes_recover() {
	step "lose two volumes, and recover while no pod is ready"
	kubectl delete pvc data-tapedeck-{1,2} --wait=false # a claim stays until its pod is gone
	delete_pods tapedeck-{1,2}
	await kubectl wait --for condition=Ready=false pod/tapedeck-{0,1,2}
	await eval "$(documented Kubernetes 3)" # the CLI can time out in an emulated pod
	await has_lost_directories
	await eval "$(documented Kubernetes 4)"
	await kubectl wait --for condition=Ready pod/tapedeck-{0,1,2}
	check_cluster
}

kubernetes_uninstall() {
	step "uninstall"
	helm uninstall tapedeck --cascade foreground --wait=legacy --timeout 3m
	await has_restart_counts '' # Helm can return while the last pod is stopping
}

kubernetes_forward() {
	step "read through kubectl port-forward"
	kubectl port-forward service/tapedeck 7170:7070 >forward.log 2>&1 &
	await grep Forwarding forward.log
	await reads_everything tapedeck sub --server 127.0.0.1:7170 --no-direct
}

kubernetes_service() {
	step "read from a pod through the Service"
	start_client
	await reads_everything kubectl exec client -- tapedeck sub
}

test_kubernetes() {
	step "boot three machines, and start Kubernetes"
	export KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/kubecache # not local: kubernetes_logs needs them at the exit
	for n in "${nodes[@]}"; do
		boot "$n" -m 3072
	done
	start_control_plane
	local workers=()
	for n in "${nodes[@]}"; do
		start_worker "$n" &
		workers+=($!)
	done
	for worker in "${workers[@]}"; do
		wait "$worker"
	done
	create_volumes
	await kubectl wait --for condition=Ready node/n{1,2,3}
	kubectl get nodes --output wide
	kubernetes_start
	kubernetes_upgrade
	kubernetes_options
	kubernetes_kill
	kubernetes_evict
	kubernetes_forward
	kubernetes_service
	kubernetes_other_user
	kubernetes_recover
	kubernetes_uninstall
}
